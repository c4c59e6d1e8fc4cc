package master

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/reaper"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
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
	Log           *slog.Logger
	Tracing       *telemetry.Tracing
	Cores, Inline int
	RequestBudget int
	Behind        int64
	Reconcile     time.Duration
	Warnings      []func(*functions.Job) []functions.Warning
	Reserver      router.Reserver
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
	store := jobstore.New(jobstore.Config{
		Storage: env.Storage, Registry: env.Registry, Leader: env.Leader,
		RecordChanged: func() { h.master.publishRecord() },
	}, r)
	life, alarm, pinned := lifecycle.New(inherited), newAlarm(), pins{}
	tasks := &taskSet{env: env, store: store, life: life, everUsed: map[string]bool{}}
	events := &recorder{handle: h, store: store, life: life, tasks: tasks, deleted: map[string]uint64{}}
	epochs := &checkpointer{
		env: env, handle: h, store: store, pinned: pinned, tasks: tasks,
	}
	outages := outages{}
	h.master = &master{
		env: env, handle: h, name: h.Name, log: h.log, inbox: h.inbox, loadError: loadError, pinned: pinned,
		life: life, alarm: alarm, store: store, tasks: tasks, events: events, epochs: epochs, outages: outages,
		rollout: &rollout{
			env: env, handle: h, store: store, pinned: pinned, life: life, tasks: tasks, events: events, alarm: alarm,
			starts: &epochs.starts, nextQuery: rand.Uint64(),
		},
		saver:  &saver{env: env, handle: h, store: store, pinned: pinned, life: life, epochs: epochs, events: events},
		status: &jobStatus{handle: h, store: store, life: life, tasks: tasks, epochs: epochs, events: events, outages: outages, unwatched: map[destinationPath]string{}},
	}
	j := h.master
	j.gate = &gate{facts: j.facts, status: j.status, saver: j.saver}
	j.rollout.gate = j.gate
	j.paused = &pausedRuns{handle: h, store: store, pinned: pinned}
	j.status.paused = j.paused
	j.spares = newSpares(env, store, pinned, life, alarm)
	j.rollout.spares, j.status.spares = j.spares, j.spares
	j.sleeper = &sleeper{handle: h, store: store, life: life, events: events, status: j.status, gate: j.gate, driver: j}
	j.yielder = &yielder{sleeper: j.sleeper, tasks: tasks}
	j.upstream = &upstreamGate{handle: h, store: store, life: life, events: events, status: j.status, rollout: j.rollout, driver: j}
	h.holds.Store(r.Sleep != nil) // until the log has been read
	j.publishRecord()
	return j
}
