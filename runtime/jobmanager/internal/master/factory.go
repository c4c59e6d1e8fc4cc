package master

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/crashloop"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/reaper"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Factory holds the settings and services that all masters share, and builds masters. Its fields
// must not change after the first has been built. Each service does its own locking.
type Factory struct {
	Endpoint        *wire.Endpoint
	Resources       string          // endpoint of the ResourceManager
	RemoteResources bool            // that runs in another process
	ChecksHosts     bool            // the JobManager is part of a cluster whose hosts check their health
	Background      *errgroup.Group // for work that may outlive a master
	Leader          admission.Leader
	Policy          admission.Policy
	Registry        *registry.Registry
	Quotas          *quotas.Ledger
	Reaper          *reaper.Reaper
	Deaths          *crashloop.Ledger
	Started         time.Time            // of this JobManager
	Starts          chan struct{}        // capacity MaxStarts
	Instruments     *metrics.Instruments // nil if metrics are off

	// These lead to the parts that are built on masters.
	Jobs    Directory
	Calls   Calls
	Scale   func(ctx context.Context, job string, parallelism int) error
	Watched func(uid string) []*wire.Watch

	CountOldLetters func(ctx context.Context, job string) (uint64, error)

	// These fields are described in jobmanager.Config.
	Storage       checkpoint.Storage
	Memory        *membudget.Budget
	Log           *slog.Logger
	Tracing       *telemetry.Tracing
	Cores, Inline int
	RequestBudget int
	Behind        int64
	Reconcile     time.Duration
	Stagger       time.Duration
	Warnings      []func(*functions.Job) []functions.Warning
	Reserver      router.Reserver
	Redis         Redis
	Modules       savepoints.Modules
	ModuleSize    func(ctx context.Context, digest string) (int64, error)
	AwaitInput    func(context.Context, *functions.Job, *functions.Ingress, []router.Position) error
}

// Directory is a master's view of the set of jobs. Its methods must not wait for a master.
type Directory interface {
	Loaded() bool
	Get(name string) *Handle
	InNamespace(namespace, name string) *Handle
	DownstreamOf(name string) []*Handle
	ReserveFunctions(h *Handle, next *functions.Job) error
	ReleaseFunctions(*Handle)
	VersionChanged(*Handle)
	Remove(*Handle)
}

// Calls holds the function calls that wait for a job.
type Calls interface {
	AttemptEnded(wire.Attempt)
	HoldsWrite(*Handle) bool
	ReleaseCalls(*Handle)
}

// askResources sends a request to the ResourceManager and reports whether that is connected.
func (e *Factory) askResources(request wire.Message) bool {
	e.Endpoint.Send(e.Resources, request)
	return e.Endpoint.Reaches(e.Resources)
}

// Load returns the handle of a stored job. Its master is not running yet.
func (e *Factory) Load(r *registry.Record) *Handle {
	h := newMaster(e, r, e.Leader.Elected).handle
	h.queued.Store(true)
	return h
}

// Create is Load for a job whose first record this JobManager has just written.
func (e *Factory) Create(r *registry.Record) *Handle {
	j := newMaster(e, r, false)
	j.store.ClaimNew()
	j.events.created()
	return j.handle
}

// newMaster assembles a job. inherited reports whether a previous leader may have left tasks
// running.
func newMaster(env *Factory, r *registry.Record, inherited bool) *master {
	h := newHandle(env, r)
	loadError := r.Repair()
	if env.Stagger > 0 {
		env.Deaths.Set(h.Name, r.Deaths)
	}
	store := jobstore.New(jobstore.Config{
		Storage: env.Storage, Registry: env.Registry, Leader: env.Leader,
		RecordChanged: func() { h.master.publishRecord() },
	}, r)
	c := &core{env: env, handle: h, store: store, life: lifecycle.New(inherited), alarm: newAlarm(), pinned: pins{}}
	j := &master{core: c, name: h.Name, log: h.log, inbox: h.inbox, loadError: loadError, outages: outages{}, captures: captures{}}
	j.tasks = &taskSet{core: c, everUsed: map[string]bool{}}
	j.events = &recorder{core: c, tasks: j.tasks, deleted: map[string]uint64{}}
	j.epochs = &checkpointer{core: c, tasks: j.tasks, stored: &storedBytes{core: c}}
	j.spares, j.paused = newSpares(c), &pausedRuns{core: c}
	j.rollout = &rollout{core: c, tasks: j.tasks, events: j.events, starts: &j.epochs.starts, spares: j.spares, nextQuery: rand.Uint64()}
	j.saver = &saver{core: c, epochs: j.epochs, events: j.events}
	j.status = &jobStatus{core: c, tasks: j.tasks, epochs: j.epochs, events: j.events, outages: j.outages, spares: j.spares, paused: j.paused, unwatched: outages{}}
	j.sleeper = &sleeper{core: c, events: j.events, status: j.status}
	j.yielder = &yielder{sleeper: j.sleeper, tasks: j.tasks}
	j.upstream = &upstreamGate{core: c, events: j.events, status: j.status, rollout: j.rollout}
	j.keeper, j.input = &keeper{core: c, epochs: j.epochs}, &inputMerger{core: c}
	j.pointFolder = &pointFolder{core: c, keeper: j.keeper, stored: j.epochs.stored, retries: map[string]time.Time{}}
	j.rewriter = &rewriter{core: c, tasks: j.tasks, events: j.events, paused: j.paused, rollout: j.rollout, status: j.status, sleeper: j.sleeper, keeper: j.keeper}
	h.master, c.driver, c.gate = j, j, &gate{facts: j.facts, status: j.status, saver: j.saver}
	h.holds.Store(r.Sleep != nil) // until the log has been read
	j.publishRecord()
	return j
}
