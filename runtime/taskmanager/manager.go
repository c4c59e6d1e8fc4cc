package taskmanager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/pprof"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// heartbeat is how often slots are offered; the ResourceManager forgets a TaskManager after several missed ones.
	heartbeat = time.Second
	// DefaultSlots lets a laptop run a handful of jobs of a few tasks; a task that is idle costs nothing.
	DefaultSlots = 64
)

// Config is what a Manager is made of. Every field but Slots, Reach, Watch, Link, Host, Address, Labels, Offers, Meter, Tracing, Spill,
// Rested and Hung is required.
type Config struct {
	Slots   int // tasks that may run here; 0 is DefaultSlots
	Storage checkpoint.Storage
	State   func(context.Context, *StateRequest) (statestore.Backend, error)
	Ingress func(*IngressRequest) (router.Ingress, error)
	Egress  func(*EgressRequest) (router.Egress, error)
	Modules func(context.Context, *functions.Module) (Module, error)
	// Reach returns when a Kafka cluster answers, and when ctx ends with why it does not; nil takes all to answer.
	Reach func(ctx context.Context, cluster functions.Cluster) error
	// Watch looks for a Kafka cluster until ctx ends, and tells of each look: nil when a broker has answered, else, after some seconds, why none has. It
	// may return before, when there is nothing to watch.
	Watch func(ctx context.Context, cluster functions.Cluster, tell func(error))
	Log   *slog.Logger
	// Link is where task from puts its frames for task to, whose inbox is given when it runs here (and to every task its
	// own); nil is that inbox itself. For simulation.
	Link    func(attempt wire.Attempt, from, to int, inbox *wire.Inbox[[]byte]) *wire.Inbox[[]byte]
	Meter   metric.Meter       // takes Metrics; nil measures nothing, at no cost
	Tracing *telemetry.Tracing // nil traces nothing, at no cost
	Spill   SpillConfig        // who has little memory, or little disk, changes it
	Rested  func()             // is called when every task has given its instances back; it may take a while
	// LittleBytes is up to how many bytes an epoch's output shares one lane; 0 is the default. Below 0 its size decides nothing. For simulation.
	LittleBytes int
	// Hung ends the process at once. It is called when an attempt cannot end since its storage does not answer; nil leaves that to people.
	Hung func()
	// Host connects this process with those of other tasks; nil when all tasks run here. Calls for jobs without a task here
	// then go to the JobManager.
	Host    *wire.Host
	Address string              // where the others reach Host
	Labels  functions.Labels    // that jobs may ask for
	Offers  functions.Resources // to jobs that say what their tasks need; only their backend is told of it
	// Resources is the endpoint of the ResourceManager where it is in a process of its own; by default it is in that of the JobManager.
	Resources string
}

// StateRequest asks for the state of one task: empty, whatever may be left of an earlier attempt.
type StateRequest struct {
	Backend  string               // as the job names it
	Job      string               // its uid
	Attempt  uint64               // each has a higher one; 0: the state is only loaded and adopted from, which that in Redis never is
	From, To functions.KeyGroup   // half open
	States   []functions.StateKey // by number; later versions of the job may add some
	Undo     bool                 // other TaskManagers may be lost, and the state here taken back: see statestore.Sealed
	Reserved int64                // bytes of this TaskManager's memory that are the task's; 0 when the job names none, or nothing is reserved here
	// Go runs what the backend does beside its task. Its context ends with the attempt, and its error ends that. It is nil without one.
	Go  func(run func(context.Context) error)
	Log *slog.Logger
}

// IngressRequest asks for the part of an ingress that one task reads.
type IngressRequest struct {
	Job         string
	Spec        *functions.Ingress
	Schedule    *functions.Schedule // not nil: it is what is read, and Spec says where its runs go
	Task, Tasks int
	Positions   []router.Position // all of this ingress in the checkpoint; each task picks its own
	Started     bool              // the ingress has run before: partitions without a position start at 0
	Log         *slog.Logger
}

// EgressRequest asks for a job's way out to one Kafka cluster.
type EgressRequest struct {
	Job         string
	Cluster     functions.Cluster
	Topics      map[string]int    // every topic the job may write, with the partitions to create it with (0: it must exist)
	Compression map[string]string // by topic
	TxnTimeout  time.Duration     // 0 is the adapter's default
	Tasks       int               // number of tasks that share the egress
	Log         *slog.Logger

	Prefix          string // the job's Kafka prefix
	AnyTopic        bool   // the job may also write to topics that are not in Topics
	AnyCompression  string // compression for those topics
	DeadLettersOnly bool   // the job has no exactly-once egress to this cluster
}

// Manager is the TaskManager role: it carries out what the JobManager says.
type Manager struct {
	config      Config
	endpoint    *wire.Endpoint
	front       *front
	log         *slog.Logger
	instruments *monitor.Instruments // nil without a Meter
	stale       atomic.Uint64        // control messages dropped
	workers     map[wire.Attempt]*worker
	ended       *wire.Inbox[*worker]
	kept        map[string]*restore.Retained // by job: state of tasks that have ended, for the next attempt
	standbys    map[string]*restore.Standby  // by job
	resting     resting
	tenants     map[string]*quota.Tenant // by namespace: all that had a task here
	lookouts    map[string]*lookout      // by the keys of their clusters
	sightings   *wire.Inbox[sighting]
	group       *errgroup.Group

	leader     atomic.Pointer[leader]  // nil: none was met yet
	leaderless time.Time               // since when it is lost; zero: it is not
	lossOf     string                  // why
	failures   map[string]*wire.Failed // by job: of attempts that no JobManager is known to have heard of, see follow

	leave   chan struct{} // capacity 1: this process is about to end
	leaving bool
	freed   int           // how often the JobManager has said, since there was a task here, that none will come
	left    chan struct{} // closed when it leaves and no task is left
}

// New makes a Manager on its endpoint; nothing runs before Run.
func New(endpoint *wire.Endpoint, config Config) *Manager {
	if config.LittleBytes == 0 {
		config.LittleBytes = littleBytes
	}
	if config.Slots == 0 {
		config.Slots = DefaultSlots
	}
	m := &Manager{
		config: config, endpoint: endpoint, front: newFront(endpoint), log: config.Log,
		workers: map[wire.Attempt]*worker{}, kept: map[string]*restore.Retained{}, standbys: map[string]*restore.Standby{}, ended: wire.NewInbox[*worker](nil), failures: map[string]*wire.Failed{},
		tenants: map[string]*quota.Tenant{}, lookouts: map[string]*lookout{}, sightings: wire.NewInbox[sighting](nil),
		leave: make(chan struct{}, 1), left: make(chan struct{}),
	}
	if config.Host == nil {
		m.leader.Store(m.newLeader(0))
	} else {
		m.front.leader = m.leader.Load
	}
	if config.Meter != nil {
		m.instruments = monitor.NewInstruments(config.Meter, &m.stale)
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
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	m.offer()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-beat.C:
			m.offer()
			m.sayLeave()
			m.relieve()
			m.makeRoom()
			m.endGrace(now)
			m.expireKept(now)
			m.expireStandbys(now)
			m.endHung()
			m.keepLookouts(ctx, now)
		case <-m.sightings.Ready():
			m.sighted()
		case <-m.ended.Ready():
			m.bury()
		case <-m.leave:
			m.leaving = true
			m.offer()
			m.sayLeave()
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
	slots := m.config.Slots
	if _, connected := m.Leader(); m.leaving || !connected { // a ResourceManager in another process may hear of it all the same
		slots = 0
	}
	running := 0
	var groups []string
	for _, w := range m.workers {
		running += w.slots
		if !slices.Contains(groups, w.group) {
			groups = append(groups, w.group)
		}
		if w.orphaned {
			slots -= w.slots
		}
	}
	offer := wire.Offer{Leader: l.jobManager, Slots: max(slots, 0), Running: running, Address: m.config.Address, Labels: m.config.Labels, Resources: m.config.Offers, Groups: groups}
	offer.Unreached, offer.Shaky = m.unreached(0), m.unreached(healedAfter)
	if m.config.Host != nil {
		offer.Apart = m.config.Host.Apart()
	}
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
		m.front.serve(m.workers[c.Attempt], c, func(r *wire.Reply) bool { return m.endpoint.TrySend(c.ReplyTo, r) })
	case *wire.Reply:
		m.front.answer(c.ID, c.Answer())
	case *wire.Here:
		m.here(from)
	case *wire.Gone:
		m.gone(from, c.Cause)
	default:
		l := m.leader.Load()
		leads := l != nil && from == l.jobManager || planted.Is(planted.OldLeaderObeyed)
		if !leads || !m.order(ctx, message) {
			m.stale.Add(1)
			m.log.Warn("message is not for a taskmanager, or of one that does not lead any more, and dropped", "from", from, "message", fmt.Sprintf("%T", message))
		}
	}
}

// order does what the JobManager says, and says whether it is known.
func (m *Manager) order(ctx context.Context, message wire.Message) bool {
	switch c := message.(type) {
	case *wire.Deploy:
		m.deploy(ctx, c)
	case *wire.Halt:
		m.halt(c)
	case *wire.Free:
		m.freed++
		m.sayLeft()
	case *wire.Share:
		m.tenant(c.Namespace).SetQuota(time.Now().UnixMilli(), &c.Quota)
	case *wire.Forget:
		m.front.gone(c.Job)
		delete(m.failures, c.Job)
		m.dropKept(c.Job)
		m.dropStandby(c.Job)
	case *wire.Warm:
		m.standBy(ctx, c)
	case *wire.Start:
		m.pass(c.Attempt, c)
	case *wire.Prepare:
		m.pass(c.Attempt, c)
	case *wire.Trigger:
		m.pass(c.Attempt, c)
	case *wire.Complete:
		if w := m.workers[c.Attempt]; w != nil {
			w.heard(c.Trigger, c.Number)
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
		if w := m.workers[c.Attempt]; w != nil && c.Key != nil && w.running.Load() != nil { // else the start is on its way through the worker's loop
			w.askTask(c)
		} else if !m.pass(c.Attempt, c) {
			m.toJobManager(&wire.Answer{Attempt: c.Attempt, ID: c.ID, Problem: "the attempt has ended"})
		}
	default:
		return false
	}
	return true
}

// pass hands a message to the attempt's worker; one of an attempt that is gone is stale, and dropped.
func (m *Manager) pass(attempt wire.Attempt, message wire.Message) bool {
	w := m.workers[attempt]
	if w == nil {
		m.stale.Add(1)
		m.log.Debug("stale message dropped", "job", attempt.Job, "attempt", attempt.Attempt)
		return false
	}
	w.control.Put(message)
	return true
}

func (m *Manager) deploy(ctx context.Context, d *wire.Deploy) {
	if m.workers[d.Attempt] != nil {
		return
	}
	for attempt, w := range m.workers {
		if attempt.Job == d.Attempt.Job && attempt.Attempt < d.Attempt.Attempt { // whoever was to end it is gone
			w.cancel()
		}
	}
	delete(m.failures, d.Attempt.Job)
	ctx, cancel := context.WithCancel(ctx)
	m.front.expect(d.Attempt.Job, &d.Version.Job)
	w := newWorker(m, d, cancel)
	w.retained, w.standby = m.kept[d.Attempt.Job], m.takeStandby(d)
	delete(m.kept, d.Attempt.Job)
	m.workers[d.Attempt] = w
	ctx = pprof.WithLabels(ctx, pprof.Labels("job", d.Version.Job.Name))
	m.group.Go(func() error {
		defer cancel()
		pprof.SetGoroutineLabels(ctx)                             // those that it starts inherit them
		if err := w.run(ctx, d); err != nil && ctx.Err() == nil { // nobody asked it to end
			w.log.Error("attempt ended", "err", err)
			w.failed = failure(d.Attempt, err)
			m.toJobManager(w.failed)
		}
		m.ended.Put(w)
		return nil
	})
}

// failure words the end of an attempt for the JobManager, which branches on what a restart can heal.
func failure(attempt wire.Attempt, err error) *wire.Failed {
	failed := &wire.Failed{Attempt: attempt, Error: err.Error(), Denied: errors.Is(err, router.ErrAuth)}
	for _, lasting := range []error{plan.ErrFatal, router.ErrTopicGone, router.ErrTruncated, router.ErrMarker, router.ErrAuth, router.ErrStart,
		statestore.ErrFull, checkpoint.ErrDamaged, checkpoint.ErrNewer, checkpoint.ErrNotExist} {
		failed.Fatal = failed.Fatal || errors.Is(err, lasting)
	}
	var refused *router.Refused
	var lane *publisher.LaneError
	if errors.As(err, &refused) && errors.As(err, &lane) && refused.Number > 0 {
		failed.Refused = &wire.Refused{Lane: lane.Lane, Number: refused.Number, Record: refused.Record, Topic: refused.Topic, Cause: refused.Err.Error(),
			Large: errors.Is(err, router.ErrTooLarge)}
	}
	return failed
}

// halt ends an attempt's tasks; Halted follows when they have ended, at once when there are none.
func (m *Manager) halt(h *wire.Halt) {
	delete(m.failures, h.Attempt.Job)
	w := m.workers[h.Attempt]
	if w == nil {
		m.toJobManager(&wire.Halted{Attempt: h.Attempt})
		return
	}
	w.halting = true
	w.cancel()
}

func (m *Manager) bury() {
	for _, w := range m.ended.Take(nil) {
		delete(m.workers, w.attempt)
		m.keep(w)
		if w.halting {
			m.toJobManager(&wire.Halted{Attempt: w.attempt, Sent: w.sent})
		}
		if w.failed != nil && !w.halting {
			m.failures[w.attempt.Job] = w.failed
		}
		if w.orphaned || w.failed != nil && m.config.Host != nil { // the next attempt is to know whom this one could not reach
			m.offer()
		}
	}
	m.sayLeft()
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
