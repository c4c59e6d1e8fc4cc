package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/telemetry"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// errNotLeading ends the term of a JobManager that has been replaced.
var errNotLeading = &usererr.Error{
	Code: usererr.ExitNotLeading, Message: "this JobManager is no longer the leader",
	Hints: []string{"restart it to make it a standby"},
}

// errReplaced ends the term of a leader that could not do its work.
var errReplaced = fmt.Errorf("a standby has taken over: %w", errNotLeading)

const wrongStorageHint = "check this JobManager's mount and --" + config.KeyCheckpoints + ", then restart it"

// joinTime is how long TaskManagers may need to find a new leader.
const joinTime = 3 * time.Second

// leading runs a JobManager as a standby or as the leader.
type leading struct {
	Resources
	member  *member
	elector election.Elector // nil: there is no other JobManager
	fleet   resourcemanager.Fleet
	kube    *kubeapi.Client                                // nil without --gitops
	standby http.Handler                                   // what it answers until it leads
	serve   func(*jobmanager.Manager) (*deploy.API, error) // makes what it answers from then on
	control string                                         // address of the two
	api     atomic.Pointer[deploy.API]
	jobs    atomic.Pointer[jobmanager.Manager] // of the latest term
}

// assembleJobManager builds a JobManager, with a ResourceManager unless the cluster has a
// standalone one.
func assembleJobManager(ctx context.Context, w Resources) (*Node, error) {
	m, err := openMember(ctx, &w)
	if err != nil {
		return nil, err
	}
	l := &leading{Resources: w, member: m}
	if l.elector, err = openElector(&w, m.address); err != nil {
		return nil, errors.Join(err, m.close())
	}
	if l.fleet, err = openFleet(&w, m.address); err != nil {
		return nil, errors.Join(err, m.close())
	}
	if l.kube, err = openGitOps(&w); err != nil {
		return nil, errors.Join(err, m.close())
	}
	if err := m.cache.Store().ShareAll(ctx); err != nil { // those of a server that is of a cluster now
		return nil, errors.Join(err, m.close())
	}
	return &Node{Run: l.run, leads: l, Health: l.health, Modules: m.cache.Store(), storage: m.storage, RPC: m.address, Close: m.close}, nil
}

// ServeHTTP answers as the JobManager that leads, or as one that stands by.
func (l *leading) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if api := l.api.Load(); api != nil {
		api.ServeHTTP(w, r)
		return
	}
	l.standby.ServeHTTP(w, r)
}

// health is consulted only while this JobManager leads.
func (l *leading) health() (string, error) { return "", l.jobs.Load().Fit() }

// endStreams ends what follows something.
func (l *leading) endStreams() {
	if api := l.api.Load(); api != nil {
		api.EndStreams()
	}
}

// run stands by and leads until ctx is done. A leader that a standby has replaced for a fault becomes
// a standby. So does one that loses a Kafka election, which can happen when a broker stalls. If it
// loses another election, the process exits.
func (l *leading) run(ctx context.Context) error {
	if l.elector == nil {
		return l.lead(ctx, nil, 0)
	}
	for delay := time.Duration(0); ; {
		switch err := l.term(ctx, delay); {
		case errors.Is(err, errReplaced):
			delay = rejoinDelay
		case errors.Is(err, jobmanager.ErrLeaderChanged), errors.Is(err, errNotLeading) && l.Config.Member.HA == config.HAKafka:
			delay = 0
		default:
			return err
		}
		l.Log.Warn("jobmanager lost leadership and is now a standby")
	}
}

// term waits for its turn and then leads. Each term builds its roles from storage, so no state of an
// earlier term survives. It joins the election after delay.
func (l *leading) term(ctx context.Context, delay time.Duration) error {
	bound := l.member.rpc.Addr().String()
	_ = l.member.rpc.Close() // only the leader listens, which is how other processes find it
	c := standForElection(ctx, l.elector, delay)
	defer c.resign()
	replaces, err := l.awaitTurn(ctx, c)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	if l.member.rpc, err = net.Listen("tcp", bound); err != nil {
		return portFailure(err, bound, "--"+config.KeyRPC)
	}
	err = l.lead(ctx, c.lost, replaces)
	if replaces != 0 && errors.Is(err, errNotLeading) && !errors.Is(err, errReplaced) { // another standby has won the election
		return jobmanager.ErrLeaderChanged
	}
	return err
}

// lead runs the roles until ctx is done, or somebody else is chosen. The only JobManager drains its jobs at the end; of
// several, another one takes the tasks over as they run.
func (l *leading) lead(ctx context.Context, lost <-chan struct{}, replaces uint64) error {
	leadership, err := jobmanager.Lead(ctx, l.member.storage, jobmanager.Leadership{RPC: l.member.address, Control: l.control, Replaces: replaces})
	if err != nil {
		return err
	}
	if err := l.security.refresh(ctx); err != nil {
		return err
	}
	number, began := leadership.Number, time.Now()
	reign := &leadershipMonitor{lost: lost, storage: l.member.storage, number: number, over: make(chan struct{}), log: l.Log}
	l.member.objected = func(text string) { // make way for a standby, if there can be one
		if lost != nil && time.Since(began) > joinTime && !l.member.host.Met(config.RoleTaskManager) {
			reign.end(usererr.New("no TaskManager accepts this JobManager as the leader: "+text, wrongStorageHint))
		}
	}
	if err := l.member.join(&l.Resources, leaderProcess(number)); err != nil {
		return err
	}
	a := l.adapters(nil)
	others := []role{l.member.host, reign}
	dismiss := func(context.Context) error { return nil }
	if l.Config.Member.ResourceManager == "" {
		resources := resourcemanager.New(l.member.host.Join(roles.LeaderName(roles.ResourceManager, number)), resourcemanager.Config{Log: l.Log, Fleet: l.fleet})
		others, dismiss = append(others, resources), resources.Dismiss
	}
	meter, unregister := telemetry.Scoped(l.Telemetry.Meter)
	defer unregister()
	jobs := jobmanager.New(l.member.host.Join(roles.LeaderName(roles.JobManager, number)), jobmanager.Config{
		Storage: l.member.storage, Cores: runtime.GOMAXPROCS(0), Memory: l.Memory, Check: a.Check, ClusterID: a.ClusterID, Letters: a.Letters, Webhook: a.Webhook, Warnings: append(a.VersionChecks(), l.isolation.warnings), Log: l.Log,
		DecodeLetters: a.DecodeLetters, NoBroker: a.Broker.Address == "", RequestBudget: l.Config.Checkpoints.RequestBudget,
		Admit:       l.security.admit,
		AwaitInput:  a.AwaitInput(),
		Reserver:    a.Reserver(),
		Redis:       a.RedisCopy(),
		Rewind:      a.Rewind,
		Logs:        a.Logs,
		Appends:     a.Appends,
		SQL:         l.Config.SQLLimits(),
		Sandbox:     l.member.cache.Instance,
		Modules:     moduleStore{l.member.cache.Store()},
		ModuleSize:  l.member.cache.Store().Size,
		FreeStorage: l.freeStorage(),
		Backups:     l.backups(),
		Sample:      true,
		Stagger:     l.Config.RestartStagger,
		KafkaPrefix: l.Config.KafkaPrefix, Superseded: reign.superseded, Resources: l.Config.Member.ResourceEndpoint(),
		Replaced: func() { reign.end(errReplaced) },
		Meter:    meter, Tracing: l.Telemetry.Tracing,
	})
	others = append(others, l.moduleCollector(l.member.cache, jobs))
	api, err := l.serve(jobs)
	if err != nil {
		return err
	}
	others = append(others, l.reconciler(ctx, api, jobs, reign))
	l.jobs.Store(jobs)
	l.api.Store(api)
	defer api.EndStreams() // endStreams does not find it any more
	defer l.api.Store(nil)
	l.Log.Info("jobmanager leads", "leadership", number)
	if lost == nil {
		if err := runRoles(ctx, jobs, others...); err != nil {
			return err
		}
		return dismiss(context.WithoutCancel(ctx))
	}
	return runAll(ctx, append(others, jobs)...)
}

// leadershipCheckInterval is how often the leader lists the storage to detect a newer leader. This
// also catches two JobManagers that were started without an election.
const leadershipCheckInterval = 10 * time.Second

// leadershipMonitor ends a term when the election or the storage shows a newer leader.
type leadershipMonitor struct {
	lost    <-chan struct{} // nil: nobody chooses
	storage checkpoint.Storage
	number  uint64
	once    sync.Once
	over    chan struct{} // closed by end
	cause   error         // set before over is closed
	log     *slog.Logger
}

func (r *leadershipMonitor) end(cause error) {
	r.once.Do(func() { r.cause = cause; close(r.over) })
}

// superseded says whether a later leadership than this one has begun, and ends this one.
func (r *leadershipMonitor) superseded(ctx context.Context) (bool, error) {
	last, err := jobmanager.LatestLeadership(ctx, r.storage)
	over := last > r.number
	if over {
		cause := error(errNotLeading)
		if next, _ := jobmanager.Leader(ctx, r.storage); next != nil && next.Replaces != 0 {
			cause = errReplaced
		}
		r.end(cause)
	} else if err == nil && last < r.number {
		err = usererr.New("the checkpoint storage no longer has this JobManager's leadership record; it was unmounted or replaced", wrongStorageHint)
		r.end(err)
	}
	return over, err
}

// Run returns why the term has ended, or nil when ctx is done before.
func (r *leadershipMonitor) Run(ctx context.Context) error {
	look := time.NewTicker(leadershipCheckInterval)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.lost:
			return errNotLeading
		case <-r.over:
			return r.cause
		case <-look.C:
		}
		within, cancel := context.WithTimeout(ctx, leadershipCheckInterval)
		_, err := r.superseded(within)
		cancel()
		if err != nil && ctx.Err() == nil && !errors.As(err, new(*usererr.Error)) {
			r.log.Warn("cannot verify leadership; continuing as leader", "err", err)
		}
	}
}
