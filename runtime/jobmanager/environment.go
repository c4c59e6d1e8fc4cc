package jobmanager

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/timeline"
)

// environment holds the configuration and services that all jobs share. Its fields never change
// after New, and each service does its own locking.
type environment struct {
	config      Config
	endpoint    *wire.Endpoint
	resources   string // endpoint of the ResourceManager
	leader      leader
	policy      policy
	background  errgroup.Group     // joined by Run
	instruments *instruments       // nil without a Meter
	probes      singleflight.Group // Kafka probes, by cluster key

	// scale is Manager.Scale, for the autoscalers.
	scale func(ctx context.Context, job string, parallelism int, options DeployOptions) (DeployedView, error)

	registry   *registry.Registry
	jobs       *directory
	quotas     *quotas
	calls      *calls
	surveys    *surveys
	savepoints *savepointCatalog
	readers    *statequery.Pool
	reaper     *reaper
	watches    timeline.Hub
}

func newEnvironment(endpoint *wire.Endpoint, config Config) *environment {
	_, leadership := wire.ParseLeader(endpoint.Name())
	e := &environment{
		config: config, endpoint: endpoint, leader: leader{leadership > 0, config.Superseded}, policy: config.Admit,
		resources: cmp.Or(config.Resources, wire.LeaderName(resourceManager, leadership)),
		registry:  registry.New(config.Storage),
		quotas:    newQuotas(config.Storage, endpoint.Send),
		calls:     newCalls(),
		readers:   statequery.NewPool(config.Storage),
	}
	e.jobs = newDirectory(e.registry)
	e.surveys = &surveys{endpoint: endpoint, resources: e.resources, over: make(chan struct{})}
	e.savepoints = newCatalog(config.Storage, config.Log, &e.background)
	e.reaper = &reaper{forget: config.Forget, log: config.Log, registry: e.registry, background: &e.background}
	return e
}

// leader keeps a JobManager that was replaced from reporting changes as successful. A command checks
// it before and after its write, because the successor may have read the storage in between.
type leader struct {
	elected    bool                                // there may be predecessors, whose tasks and writes may still be in progress
	superseded func(context.Context) (bool, error) // optional
}

// check returns an error if this JobManager has been replaced. The new leader would miss its
// changes.
func (l leader) check(ctx context.Context) error {
	if !l.elected || l.superseded == nil {
		return nil
	}
	over, err := l.superseded(ctx)
	if err == nil && over {
		err = status.Error(status.Unavailable, "not-leader", "this JobManager is no longer the leader", "send the request to the current leader")
	}
	return err
}

// askResources sends a request to the ResourceManager and reports whether that is connected.
func (e *environment) askResources(request wire.Message) bool {
	e.endpoint.Send(e.resources, request)
	return e.endpoint.Reaches(e.resources)
}

// load returns the handle of a stored job. Its master is not running yet.
func (e *environment) load(r *registry.Record) *jobHandle {
	return newMaster(e, r, e.leader.elected).handle
}

// create is Load for a job whose first record this JobManager has just written.
func (e *environment) create(r *registry.Record) *jobHandle {
	j := newMaster(e, r, false)
	j.store.created()
	j.events.created()
	return j.handle
}
