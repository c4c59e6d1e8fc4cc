package taskmanager

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/cpu"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/usage"
)

const (
	// heartbeat is how often slots are offered; the ResourceManager forgets a TaskManager after several missed ones.
	heartbeat = time.Second
	// DefaultSlots applies if Config.Slots is 0. A server always sets that, by default to 4096.
	DefaultSlots = 64
)

// Manager is the TaskManager role: it carries out what the JobManager says.
type Manager struct {
	config           Config
	endpoint         *wire.Endpoint
	front            *front
	log              *slog.Logger
	instruments      *monitor.Instruments // nil without a Meter
	stale            atomic.Uint64        // control messages dropped
	deployments      map[wire.Attempt]*deployment
	byJob            map[string][]*deployment // the same
	saturation       saturation
	ended            *wire.Inbox[*deployment]
	kept             map[string]*restore.Retained // by job: state of tasks that have ended, for the next attempt
	standbys         map[string]*restore.Standby  // by job
	watches          storageWatches
	unshared         atomic.Pointer[storageGuard] // the check that failed, if any
	spare            *spare
	resting          resting
	tenants          map[string]*quota.Tenant // by namespace: all that had a task here
	disk             *quota.Disk
	usage            usage.Meter
	rates            outbound.Rates
	cpu              *cpu.Scheduler
	restores         restoreSlots
	health           *health
	prefetchFailures *wire.Inbox[prefetchFailure]
	group            *errgroup.Group

	leader     atomic.Pointer[leader]  // nil: none was met yet
	leaderless time.Time               // since when it is lost; zero: it is not
	lossOf     string                  // why
	failures   map[string]*wire.Failed // by job: of attempts that no JobManager is known to have heard of, see follow

	shutdown *shutdown
}

// New makes a Manager on its endpoint; nothing runs before Run.
func New(endpoint *wire.Endpoint, config Config) *Manager {
	if config.LittleBytes == 0 {
		config.LittleBytes = shareBytes
	}
	if config.Slots == 0 {
		config.Slots = DefaultSlots
	}
	m := &Manager{
		config: config, endpoint: endpoint, front: newFront(endpoint), log: config.Log,
		deployments: map[wire.Attempt]*deployment{}, kept: map[string]*restore.Retained{}, standbys: map[string]*restore.Standby{}, ended: wire.NewInbox[*deployment](nil), failures: map[string]*wire.Failed{},
		tenants: map[string]*quota.Tenant{}, prefetchFailures: wire.NewInbox[prefetchFailure](nil),
		byJob: map[string][]*deployment{}, shutdown: newShutdown(config.DrainTimeout), watches: storageWatches{},
	}
	m.disk = quota.NewDisk()
	m.cpu = cpu.NewScheduler(runtime.GOMAXPROCS(0))
	m.restores = newRestoreSlots(config.Memory)
	m.spare, m.health = newSpare(m), newHealth(m)
	if config.Host == nil {
		m.leader.Store(m.newLeader(0))
	} else {
		m.front.leader = m.leader.Load
	}
	if config.Meter != nil {
		m.instruments = monitor.NewInstruments(config.Meter, &m.stale, m.Health)
	}
	return m
}

// Run serves until ctx is done, then ends every task.
func (m *Manager) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	m.group = &errgroup.Group{}
	defer func() {
		cancel()
		m.front.stop()
		m.join()
		m.closeKept()
	}()
	m.endpoint.Watch()
	if m.config.CheckStorage != nil {
		go hosthealth.Complain(ctx, m.config.Storage, m.health.leaderProblem) // not joined, because a hung mount would block the shutdown
	}
	if m.config.Disk.Free != nil {
		go m.disk.Run(ctx, m.config.Disk.Free, m.config.Disk.Short) // likewise
	}
	m.health.need(ctx)
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	m.offer()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-beat.C:
			m.health.tick(ctx, now)
			m.offer()
			m.sayLeave()
			m.relieve()
			m.measureSaturation(now)
			m.makeRoom()
			m.evict()
			m.endGrace(now)
			m.expireKept(now)
			m.expireStandbys(now)
			m.spare.expire(now)
			m.endHung()
			m.watches.report(m.toJobManager)
			m.reportUsage()
			for _, dep := range m.deployments {
				m.forwardLogs(dep)
			}
		case <-m.prefetchFailures.Ready():
			for _, f := range m.prefetchFailures.Take(nil) {
				m.health.prefetchFailed(f)
			}
		case <-m.spare.events.Ready():
			m.spare.handleEvents()
		case <-m.ended.Ready():
			m.reap()
		case stage := <-m.shutdown.requests:
			m.enterShutdown(stage)
		case <-m.endpoint.Ready():
			if err := m.receive(ctx); err != nil {
				return fmt.Errorf("taskmanager: %w", err)
			}
		}
	}
}

// offer tells of the slots here. Those of tasks that are ending, because the JobManager was lost, are not there yet.
func (m *Manager) offer() {
	l := m.leader.Load()
	if l == nil {
		return
	}
	slots, departing := m.config.Slots, m.shutdown.stage != stageServing
	if _, connected := m.Leader(); departing || !connected || m.StorageError() != nil { // a ResourceManager in another process may hear of it all the same
		slots = 0
	}
	running := 0
	var groups []string
	for _, dep := range m.deployments {
		running += dep.slots
		if !slices.Contains(groups, dep.group) {
			groups = append(groups, dep.group)
		}
		if dep.orphaned {
			slots -= dep.slots
		}
	}
	offer := wire.Offer{Leader: l.jobManager, Slots: max(slots, 0), Running: running, Address: m.config.Address, Labels: m.config.Labels, Resources: m.config.Offers, Groups: groups}
	offer.Spare, offer.Busy = m.spare.offer(), m.saturation.busy()
	offer.Full, offer.Fits, offer.Departing = m.config.Memory.Full(), m.config.Memory.Fits(), departing
	m.health.describe(&offer)
	m.endpoint.Send(l.resourceManager, &offer)
}

func (m *Manager) receive(ctx context.Context) error {
	received, err := m.endpoint.Receive()
	if err != nil {
		return err
	}
	for _, r := range received {
		m.handle(ctx, r.From, r.Message)
	}
	return nil
}

// handle does what a message says. Only the JobManager that leads gives orders: whoever else is in the cluster, and whatever its
// version says, is not listened to.
func (m *Manager) handle(ctx context.Context, from string, message wire.Message) {
	switch c := message.(type) {
	case *wire.Call:
		var g *gateway
		if dep := m.deployments[c.Attempt]; dep != nil {
			g = dep.worker.gateway
		}
		m.front.serve(g, c, func(r *wire.Reply) bool { return m.endpoint.TrySend(c.ReplyTo, r) })
	case *wire.Reply:
		m.front.answer(c.ID, c.Answer())
	case *wire.Here:
		m.here(from)
	case *wire.Gone:
		m.gone(from, c.Cause)
	case *wire.Verdict:
		if l := m.leader.Load(); l != nil && from == l.resourceManager {
			m.health.judged(ctx, c)
		}
	case *wire.Depart:
		if l := m.leader.Load(); l != nil && from == l.resourceManager {
			m.depart(c)
		}
	default:
		l := m.leader.Load()
		leads := l != nil && from == l.jobManager
		if !leads || !m.order(ctx, message) {
			m.stale.Add(1)
			m.log.Warn("dropping a control message that is unknown or not from the leading JobManager", "from", from, "message", fmt.Sprintf("%T", message))
		}
	}
}

// order does what the JobManager says, and says whether it is known.
func (m *Manager) order(ctx context.Context, message wire.Message) bool {
	switch c := message.(type) {
	case *wire.Deploy:
		m.deploy(m.watches.attach(ctx, c.Attempt), c)
	case *wire.Halt:
		m.halt(c)
	case *wire.Pong:
		m.health.ponged(c)
	case *wire.Free:
		m.shutdown.freed++
		m.sayLeft()
	case *wire.Share:
		m.tenant(c.Namespace).SetQuota(time.Now().UnixMilli(), &c.Quota)
		m.tenant(c.Namespace).SetStorage(c)
	case *wire.Forget:
		m.forgetJob(c.Job)
	case *wire.Follow:
		m.spare.follow(ctx, c)
	case *wire.Precompile:
		m.spare.precompile(ctx, c)
	case *wire.Warm:
		m.standBy(m.watches.attach(ctx, c.Attempt), c)
	case *wire.Start:
		m.pass(c.Attempt, c)
	case *wire.Prepare:
		m.pass(c.Attempt, c)
	case *wire.DrainCalls:
		m.pass(c.Attempt, c)
	case *wire.Align:
		m.pass(c.Attempt, c)
	case *wire.Trigger:
		m.pass(c.Attempt, c)
	case *wire.Complete:
		if dep := m.deployments[c.Attempt]; dep != nil {
			dep.worker.gateway.committed(c.Trigger, c.Number)
			m.health.committed(dep)
		}
		m.pass(c.Attempt, c)
	case *wire.Abort:
		m.pass(c.Attempt, c)
	case *wire.Fold:
		m.pass(c.Attempt, c)
	case *wire.Adopt:
		if !m.pass(c.Attempt, c) { // it has ended since it was told of
			m.toJobManager(&wire.Halted{Attempt: c.Attempt})
		}
	case *wire.Query:
		if dep := m.deployments[c.Attempt]; dep != nil && c.Key != nil && dep.worker.gateway.running.Load() != nil { // else the start is on its way through the worker's loop
			dep.worker.gateway.queryKey(c)
		} else if !m.pass(c.Attempt, c) {
			m.toJobManager(&wire.Answer{Attempt: c.Attempt, ID: c.ID, Problem: "the attempt has ended"})
		}
	default:
		return false
	}
	return true
}

// forgetJob frees all that is left of a deleted job.
func (m *Manager) forgetJob(job string) {
	m.front.gone(job)
	delete(m.failures, job)
	delete(m.watches, job)
	delete(m.health.jobs, job)
	if g := m.unshared.Load(); g != nil && g.job == job { // its check can never pass again
		m.unshared.Store(nil)
	}
	m.dropStandby(job)
	m.spare.drop(job)
	kept := m.kept[job]
	delete(m.kept, job)
	m.group.Go(func() error {
		kept.Close() // first, because it may leave an image on the disk
		if forget := m.config.Disk.Forget; forget != nil {
			forget(job)
		}
		return nil
	})
}

// pass hands a message to the attempt's worker; one of an attempt that is gone is stale, and dropped.
func (m *Manager) pass(attempt wire.Attempt, message wire.Message) bool {
	dep := m.deployments[attempt]
	if dep == nil {
		m.stale.Add(1)
		m.log.Debug("stale message dropped", "job", attempt.Job, "attempt", attempt.Attempt)
		return false
	}
	dep.worker.control.Put(message)
	return true
}

// Dispatch brings a call to the task that owns its address, and waits for the answer; it is a router.Dispatch.
func (m *Manager) Dispatch(ctx context.Context, call *router.Call) (router.Answer, error) {
	return m.front.dispatch(ctx, call)
}

// tenant returns the quota state of a namespace, creating it on first use.
func (m *Manager) tenant(namespace string) *quota.Tenant {
	if m.tenants[namespace] == nil {
		m.tenants[namespace] = &quota.Tenant{}
	}
	return m.tenants[namespace]
}

// Metrics declares the metrics of the TaskManager role.
func Metrics() []telemetry.Metric { return monitor.Metrics() }

var _ router.Dispatch = (*Manager)(nil).Dispatch
