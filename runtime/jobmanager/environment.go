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
	resources   string             // endpoint of the ResourceManager
	leads       bool               // this JobManager was elected, so tasks may still run for a predecessor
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
		config: config, endpoint: endpoint, leads: leadership > 0,
		resources: cmp.Or(config.Resources, wire.LeaderName(resourceManager, leadership)),
		registry:  registry.New(config.Storage),
		quotas:    &quotas{send: endpoint.Send, jobs: map[string]*holding{}},
		calls:     newCalls(),
		readers:   statequery.NewPool(config.Storage),
	}
	e.jobs = newDirectory(e.registry)
	e.surveys = &surveys{endpoint: endpoint, resources: e.resources, over: make(chan struct{})}
	e.savepoints = &savepointCatalog{storage: config.Storage, log: config.Log, background: &e.background, readers: map[string]int{}}
	e.reaper = &reaper{config: &e.config, registry: e.registry, background: &e.background}
	return e
}

// leading returns an error if this JobManager has been replaced. The new leader would miss its
// changes.
func (e *environment) leading(ctx context.Context) error {
	if !e.leads || e.config.Superseded == nil {
		return nil
	}
	over, err := e.config.Superseded(ctx)
	if err == nil && over {
		err = status.Error(status.Unavailable, "not-leader", "this JobManager is no longer the leader", "send the request to the current leader")
	}
	return err
}

// dismiss halts the tasks of a deleted job or an old attempt that report themselves. For failed
// tasks this stops the TaskManager from reporting the failure to every new leader.
func (e *environment) dismiss(from string, message wire.Message) {
	switch message.(type) {
	case *wire.Running, *wire.Failed:
		e.endpoint.Send(from, &wire.Halt{Attempt: attemptOf(message)})
	}
}

// askResources sends a request to the ResourceManager and reports whether that is connected.
func (e *environment) askResources(request wire.Message) bool {
	e.endpoint.Send(e.resources, request)
	return e.endpoint.Reaches(e.resources)
}
