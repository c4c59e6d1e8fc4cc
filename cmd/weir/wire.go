package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/modulecache"
	"github.com/weir-run/weir/internal/server/config"
	"github.com/weir-run/weir/internal/server/datadir"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/cronio"
	"github.com/weir-run/weir/router/kafkaio"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/disk"
	"github.com/weir-run/weir/statestore/redis"
)

// wire names the implementation behind every contract.
func wire(ctx context.Context, w wiring) (*node, error) {
	switch w.Config.Member.Role {
	case config.RoleJobManager:
		return wireJobManager(ctx, w)
	case config.RoleResourceManager:
		return wireResourceManager(w)
	case config.RoleTaskManager:
		return wireTaskManager(ctx, w)
	}
	return wireServer(ctx, w)
}

// wireServer makes all roles in one process.
func wireServer(ctx context.Context, w wiring) (*node, error) {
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
	tasks := taskmanager.New(network.Join("taskmanager-1"), taskmanager.Config{
		Slots: w.Config.Slots, Storage: storage, Log: w.Log,
		State: a.state, Ingress: a.ingress, Egress: a.egress, Reach: a.reach, Watch: a.watch, Modules: cache.Load, Meter: w.Telemetry.Meter, Tracing: w.Telemetry.Tracing,
		Rested: freeMemory,
	})
	resources := resourcemanager.New(network.Join(roles.ResourceManager), resourcemanager.Config{Fixed: true, Log: w.Log})
	jobs := jobmanager.New(network.Join(roles.JobManager), jobmanager.Config{
		Storage: storage, Cores: runtime.GOMAXPROCS(0), Check: a.check, ClusterID: a.clusterID, Forget: a.forget, Dispatch: tasks.Dispatch, Letters: a.letters, Log: w.Log,
		KafkaPrefix: w.Config.KafkaPrefix, Meter: w.Telemetry.Meter, Tracing: w.Telemetry.Tracing,
	})
	return &node{
		Run: func(ctx context.Context) error {
			group, ctx := errgroup.WithContext(ctx)
			group.Go(func() error { return runRoles(ctx, jobs, resources, tasks, space) })
			if w.Dev {
				group.Go(func() error { return cache.Run(ctx) })
			}
			return group.Wait()
		},
		Controller: jobs, Dispatch: jobs.Dispatch(tasks.Dispatch), Modules: cache.Store(),
		Close: func() error { return errors.Join(cache.Close(), closeStorage()) },
	}, nil
}

// openModules opens the module cache in the data directory. shared is nil outside of a cluster.
func openModules(w *wiring, shared checkpoint.Storage) (*modulecache.Cache, error) {
	return modulecache.Open(modulecache.Config{
		ModuleDir: filepath.Join(w.Config.Data, datadir.Modules), CodeDir: filepath.Join(w.Config.Data, datadir.Cache), Shared: shared,
		Tiered: w.Dev, Profiled: w.Config.PProf != "", PrepareLimit: w.PrepareLimit, Log: w.Log,
	})
}

// role is one that runs until its context is done.
type role interface {
	Run(ctx context.Context) error
}

// drainer is a role that has something to bring to its end before.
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

// runRoles runs all until ctx is done and the first has drained, which takes the others.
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

// adapters creates and checks the ingresses, egresses and state backends of jobs.
type adapters struct {
	Config config.Config
	Log    *slog.Logger
	// Broker is the cluster that the address "embedded" refers to. Its address may be empty.
	Broker functions.Cluster
	// Embedded is true if Broker is the embedded broker, whose commits recovery must read back.
	Embedded bool
	Redis    *redis.Store // nil without --redis
	space    *disk.Space  // shared by all jobs with the disk backend
	// Secrets resolves the server's credentials, and JobSecrets those in a module.yaml.
	Secrets, JobSecrets kafkaio.Secrets
}

// cluster replaces the address that stands for the server's own broker. What the job does not say of TLS and SASL is
// as the server has it. It says whether the broker is the embedded one, by whatever address.
func (a *adapters) cluster(c functions.Cluster) (functions.Cluster, bool, error) {
	if c.Address != functions.EmbeddedCluster {
		return c, a.Embedded && reaches(c.Address, a.Broker.Address), nil
	}
	if a.Broker.Address == "" {
		return c, false, &router.Problem{Type: "no-broker", Title: "no Kafka cluster is configured", Status: http.StatusConflict,
			Detail: "the job uses the server's default Kafka cluster, but there is none: set spec.address in module.yaml, or start weir server with --kafka"}
	}
	c.Address = a.Broker.Address
	if c.TLS == nil {
		c.TLS = a.Broker.TLS
	}
	if c.SASL == nil {
		c.SASL = a.Broker.SASL
	}
	return c, a.Embedded, nil
}

// reaches says whether one of some addresses is that of the embedded broker, which listens on a loopback address.
func reaches(addresses, embedded string) bool {
	_, port, err := net.SplitHostPort(embedded)
	if err != nil {
		panic(fmt.Sprintf("weir: address of the embedded broker %q: %v", embedded, err))
	}
	for address := range strings.SplitSeq(addresses, ",") {
		address = strings.TrimSpace(address)
		if address == embedded || strings.EqualFold(address, net.JoinHostPort("localhost", port)) {
			return true
		}
	}
	return false
}

func (a *adapters) ingress(r *taskmanager.IngressRequest) (router.Ingress, error) {
	if r.Schedule != nil {
		return cronio.OpenIngress(cronio.Config{Job: r.Job, Schedule: *r.Schedule, Positions: r.Positions, Log: r.Log})
	}
	spec := *r.Spec
	var err error
	if spec.Cluster, _, err = a.cluster(spec.Cluster); err != nil {
		return nil, err
	}
	return kafkaio.OpenIngress(kafkaio.IngressConfig{
		Ingress: spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Started: r.Started, Except: a.Config.OwnTopics(), Secrets: a.secrets(spec.Cluster), Log: r.Log,
		Library: a.Config.KafkaRecords == config.LibraryRecords,
	})
}

func (a *adapters) egress(r *taskmanager.EgressRequest) (router.Egress, error) {
	cluster, embedded, err := a.cluster(r.Cluster)
	if err != nil {
		return nil, err
	}
	options := kafkaio.EgressConfig{
		Cluster: cluster, TxnTimeout: r.TxnTimeout, Embedded: embedded, Secrets: a.secrets(cluster), Log: r.Log,
		Library: a.Config.KafkaRecords == config.LibraryRecords, Shared: r.Tasks > 1,
		Prefix: r.Prefix, AnyTopic: r.AnyTopic, AnyCompression: r.AnyCompression, DeadLettersOnly: r.DeadLettersOnly, Except: a.Config.OwnTopics(),
	}
	for topic, create := range r.Topics {
		options.Topics = append(options.Topics, kafkaio.EgressTopic{Name: topic, Create: create, Compression: r.Compression[topic]})
	}
	slices.SortFunc(options.Topics, func(x, y kafkaio.EgressTopic) int { return strings.Compare(x.Name, y.Name) })
	return kafkaio.OpenEgress(options)
}

// freeMemory gives back what a deployment or a burst has left: the runtime would take minutes.
func freeMemory() {
	runtime.GC() // what waits to be used again outlives one collection
	debug.FreeOSMemory()
}
