package jobmanager

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/reaper"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// environment holds the settings and services that all masters share, and builds masters. Its fields
// must not change after the first has been built. Each service does its own locking.
type environment struct {
	endpoint        *wire.Endpoint
	resources       string          // endpoint of the ResourceManager
	remoteResources bool            // that runs in another process
	background      *errgroup.Group // for work that may outlive a master
	leader          admission.Leader
	policy          admission.Policy
	registry        *registry.Registry
	quotas          *quotas.Ledger
	reaper          *reaper.Reaper
	instruments     *metrics.Instruments // nil if metrics are off

	// These lead to the parts that are built on masters.
	jobs    peers
	calls   pendingCalls
	scale   func(ctx context.Context, job string, parallelism int) error
	watched func(uid string) []*wire.Watch

	// These fields are described in jobmanager.Config.
	Storage       checkpoint.Storage
	Log           *slog.Logger
	Tracing       *telemetry.Tracing
	Cores, Inline int
	Behind        int64
	Reconcile     time.Duration
	Reach         func(context.Context, functions.Cluster) error
	AwaitInput    func(context.Context, *functions.Job, *functions.Ingress, []router.Position) error

	probes singleflight.Group // Kafka probes, by cluster key
}

// peers is a master's view of the set of jobs. Its methods must not wait for a master.
type peers interface {
	loaded() bool
	get(name string) *jobHandle
	inNamespace(namespace, name string) *jobHandle
	downstreamOf(name string) []*jobHandle
	addFunctions(h *jobHandle, next *functions.Job) error
	releaseFunctions(*jobHandle)
	versionChanged()
	forget(*jobHandle)
}

// pendingCalls holds the function calls that wait for a job.
type pendingCalls interface {
	attemptEnded(wire.Attempt)
	releaseCalls(*jobHandle)
}

// askResources sends a request to the ResourceManager and reports whether that is connected.
func (e *environment) askResources(request wire.Message) bool {
	e.endpoint.Send(e.resources, request)
	return e.endpoint.Reaches(e.resources)
}

// load returns the handle of a stored job. Its master is not running yet.
func (e *environment) load(r *registry.Record) *jobHandle {
	return newMaster(e, r, e.leader.Elected).handle
}

// create is Load for a job whose first record this JobManager has just written.
func (e *environment) create(r *registry.Record) *jobHandle {
	j := newMaster(e, r, false)
	j.store.created()
	j.events.created()
	return j.handle
}
