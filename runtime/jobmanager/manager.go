package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// resourceManager is the role name of an in-process ResourceManager. Its endpoint has this
// JobManager's leadership number.
const resourceManager = "resourcemanager"

// Config configures a Manager. Storage, Cores, Check, Letters and Log are required.
type Config struct {
	// Admit, if set, may refuse a deployment, a rollback, or another use of a job's resources.
	// current is nil unless next replaces it.
	Admit func(next, current *functions.Job) error

	Storage checkpoint.Storage
	Cores   int // number of CPUs, used to pace checkpoints with interval auto
	// Check verifies a job's external dependencies, such as topics. An error refuses the
	// deployment.
	Check func(ctx context.Context, job *functions.Job) (checked []string, err error)
	// Reach blocks until a broker of the cluster responds or ctx ends. If it is set, tasks move off
	// a TaskManager that is the only one unable to reach Kafka.
	Reach func(ctx context.Context, cluster functions.Cluster) error
	// ClusterID returns the ID of a Kafka cluster. If it is nil, clusters are compared by address.
	ClusterID func(ctx context.Context, cluster functions.Cluster) (string, error)
	// Forget removes a deleted job's state from external backends, by UID. It is retried, and must
	// be idempotent.
	Forget func(ctx context.Context, job string) error
	// AwaitInput blocks until an ingress of a sleeping job has records after the given positions. An
	// error also wakes the job. If it is nil, jobs with ingresses never sleep.
	AwaitInput func(ctx context.Context, job *functions.Job, in *functions.Ingress, positions []router.Position) error
	// Dispatch delivers redriven dead letters. The default is Manager.Call.
	Dispatch router.Dispatch
	// Webhook verifies a request and returns the call that delivers its event, or nil to drop it.
	Webhook func(*functions.Job, *functions.Webhook, *router.Call) (*router.Call, *router.Problem)
	// DecodeLetters, if set, applies the job's formats to the stored letters that have a Record.
	DecodeLetters func(ctx context.Context, job *functions.Job, letters []Letter, bare bool) []Letter
	// NoBroker means that the server has no default Kafka cluster.
	NoBroker bool
	// Letters reads a job's dead letters, the latest last.
	Letters func(ctx context.Context, job *functions.Job, which Selection) ([]Letter, error)
	Log     *slog.Logger
	// KafkaPrefix is the default prefix of the topics, groups and transactional IDs of new jobs.
	KafkaPrefix string
	// Resources is the endpoint of a ResourceManager in another process, if any.
	Resources string
	// Inline is how many bytes of an epoch its manifest may hold itself: 0 is
	// checkpoint.InlineBytes, a negative number none.
	Inline int
	// Behind is how many bytes of changes may remain unread when a warm-up ends. The default is 4
	// MiB, and a negative value disables warm-ups.
	Behind int64
	// Reconcile is how long a new leader waits for a job's tasks to report. The default is 3 s.
	Reconcile time.Duration
	// Sample turns on the periodic sampling of all jobs, for History and Overview.
	Sample bool
	// Superseded, if set, reports whether another JobManager has become the leader.
	Superseded func(ctx context.Context) (bool, error)
	Meter      metric.Meter       // takes Metrics; nil measures nothing
	Tracing    *telemetry.Tracing // nil traces nothing
}

// Manager is the JobManager role. Its methods are the control API, and it runs one master per job.
type Manager struct {
	graphs
	moduleRefs
	observer
	*shadows
	env        *environment
	dispatcher dispatcher
	deployer   deployer
}

// New returns a Manager for an endpoint. Nothing runs until Run is called.
func New(endpoint *wire.Endpoint, config Config) *Manager {
	m := &Manager{}
	config.Reconcile = cmp.Or(config.Reconcile, defaultReconcile)
	config.Inline = cmp.Or(config.Inline, checkpoint.InlineBytes)
	if config.Dispatch == nil {
		config.Dispatch = m.Call
	} else {
		config.Dispatch = waking(m, config.Dispatch)
	}
	m.env = newEnvironment(endpoint, config)
	m.graphs, m.moduleRefs = graphs{m.env.jobs}, moduleRefs{m.env}
	m.observer = observer{m.env}
	m.shadows = &shadows{manager: m, runs: map[string]*shadowRun{}}
	m.env.scale = m.Scale
	m.dispatcher.env, m.deployer.env = m.env, m.env
	m.dispatcher.webhooks = &webhookQueues{}
	if config.Meter != nil {
		m.env.instruments = newInstruments(config.Meter, m.env.jobs.metrics)
	}
	return m
}

// Run loads the jobs and serves until ctx ends. It then returns at once; call Drain first for a
// graceful shutdown.
func (m *Manager) Run(ctx context.Context) error {
	group, inner := errgroup.WithContext(ctx)
	defer func() {
		m.env.jobs.runWith(nil)
		_ = group.Wait() // masters keep their errors to their jobs
		_ = m.env.background.Wait()
	}()
	defer close(m.env.surveys.over)
	defer m.shadows.open(inner)()
	m.env.jobs.runWith(func(h *jobHandle) { group.Go(func() error { return h.run(inner) }) })
	if err := m.load(ctx); err != nil {
		if ctx.Err() != nil { // canceled during startup
			return nil
		}
		return err
	}
	if err := m.env.savepoints.abandonSavepoints(ctx); err != nil && ctx.Err() == nil {
		m.env.config.Log.Warn("cannot clean up unfinished savepoints", "err", err)
	}
	close(m.env.jobs.ready)
	m.env.endpoint.Watch()
	if m.env.config.Sample {
		sampling, stop := context.WithCancel(inner)
		defer stop()
		group.Go(func() error { sampleJobs(sampling, m.env); return nil })
	}
	m.env.reaper.sweep(ctx)
	tombstones := time.NewTicker(tombstoneSweep)
	defer tombstones.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tombstones.C:
			m.env.reaper.sweep(ctx)
		case <-m.env.endpoint.Ready():
			if ctx.Err() != nil { // as in master.run
				return nil
			}
			received, err := m.env.endpoint.Receive()
			if err != nil {
				return fmt.Errorf("jobmanager: %w", err)
			}
			for _, r := range received {
				m.dispatcher.route(r)
			}
		}
	}
}

func (m *Manager) load(ctx context.Context) error {
	if err := m.env.quotas.load(ctx); err != nil {
		return err
	}
	records, err := m.env.registry.Load(ctx)
	if err != nil {
		return err
	}
	defer m.shadows.restore(ctx, m.shadows.among(records)) // after the jobs are added
	for _, r := range records {
		if r.Deleted {
			m.env.reaper.schedule(r)
			continue
		}
		m.env.jobs.add(m.env.load(r))
	}
	return nil
}

// Ready is nil when jobs can be deployed and called.
func (m *Manager) Ready(context.Context) error {
	if !m.env.jobs.loaded() {
		return status.Error(status.Unavailable, "starting", "weir is starting", "the jobs are being loaded; try again in a moment")
	}
	return nil
}
