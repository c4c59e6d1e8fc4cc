package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// resourceManager is the role that slots are asked of: in this process its endpoint has the number of leadership that this one has.
const resourceManager = "resourcemanager"

// Config is what a Manager is made of; all of it but Reach, Forget, Dispatch, Resources, Inline, Behind, Reconcile, Superseded, Meter and Tracing is required.
type Config struct {
	Storage checkpoint.Storage
	Cores   int // CPUs that epochs of interval auto take their share of
	// Check looks at what a job needs outside of Weir, such as topics, and says what it found. An error refuses the job.
	Check func(ctx context.Context, job *functions.Job) (checked []string, err error)
	// Reach returns when some broker of a Kafka cluster answers, and when ctx ends with why none does. With it tasks leave one that alone misses it.
	Reach func(ctx context.Context, cluster functions.Cluster) error
	// ClusterID returns the ID of a Kafka cluster. If it is nil, clusters are compared by address.
	ClusterID func(ctx context.Context, cluster functions.Cluster) (string, error)
	// Forget removes what backends keep outside of Weir of a job that is deleted, by its uid. It is called again until it does, and may be once more.
	Forget func(ctx context.Context, job string) error
	// Dispatch brings redriven dead letters to their functions; nil is Manager.Call, for tasks in other processes.
	Dispatch router.Dispatch
	// Letters reads a job's dead letters, the latest last.
	Letters func(ctx context.Context, job *functions.Job, which Selection) ([]Letter, error)
	Log     *slog.Logger
	// KafkaPrefix is the default prefix of the topics, groups and transactional IDs of new jobs.
	KafkaPrefix string
	// Resources is the endpoint of the ResourceManager where it is in a process of its own; by default it is in this one.
	Resources string
	// Inline is how many bytes of an epoch its manifest may hold itself: 0 is checkpoint.InlineBytes, a negative number none.
	Inline int
	// Behind is how many bytes of changes a TaskManager that reads key groups ahead may lack at the barrier: 0 is 4 MiB. Below 0 nothing is read ahead.
	Behind int64
	// Reconcile is how long a JobManager that begins to lead waits for the tasks of a job to report; 0 is 3 s.
	Reconcile time.Duration
	// Superseded says whether another JobManager leads by now; nil is never. It is asked when somebody else has written.
	Superseded func(ctx context.Context) (bool, error)
	Meter      metric.Meter       // takes Metrics; nil measures nothing
	Tracing    *telemetry.Tracing // nil traces nothing
}

// Letter is a dead letter as its topic holds it, with what a redrive needs.
type Letter struct {
	DeadLetterView
	Ext         []byte // the record's own headers, as functions.AppendHeader writes them
	Idempotency string // of the request that failed, if it had one
	Bytes       int    // what it takes in memory, or would if it were not bare
}

// Manager is the JobManager role. Its methods are the control API, and it runs one master per job.
type Manager struct {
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
	}
	m.env = newEnvironment(endpoint, config)
	m.dispatcher.env, m.deployer.env = m.env, m.env
	if config.Meter != nil {
		m.env.instruments = newInstruments(m.env.jobs, &m.dispatcher.stale, config.Meter)
	}
	return m
}

// Run loads the jobs and serves until ctx is done. It ends at once, as a crash would: Drain comes before when there is time.
func (m *Manager) Run(ctx context.Context) error {
	group, inner := errgroup.WithContext(ctx)
	defer func() {
		m.env.jobs.runWith(nil)
		_ = group.Wait() // masters keep their errors to their jobs
		_ = m.env.background.Wait()
	}()
	defer close(m.env.surveys.over)
	m.env.jobs.runWith(func(j *master) { group.Go(func() error { return j.run(inner) }) })
	if err := m.load(ctx); err != nil {
		if ctx.Err() != nil { // it is told to end before it has begun
			return nil
		}
		return err
	}
	if err := m.env.savepoints.abandonSavepoints(ctx); err != nil && ctx.Err() == nil {
		m.env.config.Log.Warn("what is left of savepoints is not removed", "err", err)
	}
	close(m.env.jobs.ready)
	m.env.endpoint.Watch()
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
	table, _, err := readQuotas(ctx, m.env.config.Storage)
	if err != nil {
		return err
	}
	m.env.quotas.adopt(table)
	records, err := m.env.registry.Load(ctx)
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.Deleted {
			m.env.reaper.add(removal{record: r})
			continue
		}
		m.env.jobs.add(newMaster(m.env, r, m.env.leads).handle)
	}
	return nil
}

// Ready is nil when jobs can be deployed and called.
func (m *Manager) Ready(context.Context) error {
	if !m.env.jobs.loaded() {
		return refusal(http.StatusServiceUnavailable, "starting", "weir is starting", "the jobs are being loaded; try again in a moment")
	}
	return nil
}
