package server

import (
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/cmd/weir/internal/modulecache"
	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/router/jobcall"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Assemble builds the roles that the configuration selects.
func Assemble(ctx context.Context, w Resources) (*Node, error) {
	switch w.Config.Member.Role {
	case config.RoleJobManager:
		return assembleJobManager(ctx, w)
	case config.RoleResourceManager:
		return assembleResourceManager(w)
	case config.RoleTaskManager:
		return assembleTaskManager(ctx, w)
	}
	return assembleStandalone(ctx, w)
}

// assembleStandalone builds all roles in one process.
func assembleStandalone(ctx context.Context, w Resources) (*Node, error) {
	space, err := openSpace(&w)
	if err != nil {
		return nil, err
	}
	storage, closeStorage, err := openStorage(ctx, &w)
	if err != nil {
		return nil, err
	}
	cache, err := openModules(&w, nil)
	if err != nil {
		return nil, errors.Join(err, closeStorage())
	}
	network := roles.Local()
	a := w.adapters(space)
	calls := jobcall.New(a.Services().Call)
	tasks := taskmanager.New(network.Join("taskmanager-1"), taskmanager.Config{
		Slots: w.Config.Slots, Storage: storage, CheckDisk: w.checkDisk, Disk: w.localDisk(space, cache), Log: w.Log,
		Secrets: a.JobSecrets,
		State:   a.State, Ingress: a.Ingress, Egress: a.Egress, Encoder: a.Encoder, Endpoint: a.Endpoint, CallService: calls.Call, Reach: a.Reach, Watch: a.Watch, Modules: cache.Load, Meter: w.Telemetry.Meter, Tracing: w.Telemetry.Tracing,
		Memory: w.Memory, Rested: freeMemory, QuietFailures: w.Dev,
	})
	resources := resourcemanager.New(network.Join(roles.ResourceManager), resourcemanager.Config{Fixed: true, Log: w.Log})
	jobs := jobmanager.New(network.Join(roles.JobManager), jobmanager.Config{
		Storage: storage, Cores: runtime.GOMAXPROCS(0), Memory: w.Memory, Check: a.Check, ClusterID: a.ClusterID, Dispatch: tasks.Dispatch, Letters: a.Letters, Webhook: a.Webhook, Warnings: append(a.VersionChecks(), w.isolation.warnings), Log: w.Log,
		DecodeLetters: a.DecodeLetters, NoBroker: a.Broker.Address == "", RequestBudget: w.Config.Checkpoints.RequestBudget,
		Admit:       w.security.admit,
		AwaitInput:  a.AwaitInput(),
		Reserver:    a.Reserver(),
		Redis:       a.RedisCopy(),
		Rewind:      a.Rewind,
		Logs:        a.Logs,
		Appends:     a.Appends,
		SQL:         w.Config.SQLLimits(),
		Sandbox:     cache.Instance,
		Modules:     moduleStore{cache.Store()},
		ModuleSize:  cache.Store().Size,
		FreeStorage: w.freeStorage(),
		Backups:     w.backups(),
		Sample:      true,
		Stagger:     w.Config.RestartStagger,
		KafkaPrefix: w.Config.KafkaPrefix, Meter: w.Telemetry.Meter, Tracing: w.Telemetry.Tracing,
	})
	calls.Dispatch = jobs.Dispatch(tasks.Dispatch)
	return &Node{
		Run: func(ctx context.Context) error {
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() error { return runRoles(ctx, jobs, resources, tasks, space, calls) })
			group.Go(func() error { return w.moduleCollector(cache, jobs).Run(ctx) })
			if w.Dev {
				group.Go(func() error { return cache.Run(ctx) })
			}
			return group.Wait()
		},
		Health:     taskManagerHealth(tasks),
		Controller: jobs, Dispatch: calls.Dispatch, Modules: cache.Store(), storage: storage,
		Close: func() error { return errors.Join(cache.Close(), closeStorage()) },
	}, nil
}

// openModules opens the module cache in the data directory. shared is nil outside of a cluster.
func openModules(w *Resources, shared checkpoint.Storage) (*modulecache.Cache, error) {
	return modulecache.Open(modulecache.Config{
		ModuleDir: filepath.Join(w.Config.Data, datadir.Modules), CodeDir: filepath.Join(w.Config.Data, datadir.Cache), Shared: shared,
		Tiered: w.Dev, Confined: w.isolation.confined, Untrusted: w.isolation.fallback != nil,
		Profiled: w.Config.PProf != "", PrepareLimit: w.PrepareLimit, Memory: w.Memory, Log: w.Log,
	})
}

// role is one that runs until its context is done.
type role interface {
	Run(ctx context.Context) error
}

// drainer is a role that must finish its work before the process stops.
type drainer interface {
	role
	Drain(ctx context.Context) error
}

// runAll runs all until ctx is done or one fails.
func runAll(ctx context.Context, roles ...role) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, role := range roles {
		group.Go(func() error { return role.Run(ctx) })
	}
	return group.Wait()
}

// runRoles runs all roles until ctx is done and first has drained, for which it needs the others.
func runRoles(ctx context.Context, first drainer, others ...role) error {
	serving, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	group, serving := errgroup.WithContext(serving)
	for _, role := range others {
		group.Go(func() error { return role.Run(serving) })
	}
	group.Go(func() error { return first.Run(serving) })
	group.Go(func() error {
		defer end()
		select {
		case <-serving.Done(): // a role that fails ends the others
			return nil
		case <-ctx.Done():
			return first.Drain(serving)
		}
	})
	return group.Wait()
}

// allocatedAtLastFree is the total of allocated bytes when freeMemory last collected.
var allocatedAtLastFree atomic.Uint64

// freeMemory returns garbage to the OS after a burst. The runtime would take minutes. A collection
// visits the objects of all jobs, so it must be justified by garbage in proportion to those.
func freeMemory() {
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	allocated, live := heap[0].Value.Uint64(), heap[1].Value.Uint64()
	if allocated < allocatedAtLastFree.Load()+live/4 {
		return
	}
	allocatedAtLastFree.Store(allocated)
	runtime.GC() // what waits to be used again outlives one collection
	debug.FreeOSMemory()
}
