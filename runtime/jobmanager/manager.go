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
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/backups"
	"github.com/weir-run/weir/runtime/jobmanager/internal/crashloop"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deployment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/directory"
	"github.com/weir-run/weir/runtime/jobmanager/internal/dispatch"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erasures"
	"github.com/weir-run/weir/runtime/jobmanager/internal/fitness"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/metrics"
	"github.com/weir-run/weir/runtime/jobmanager/internal/observe"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/reaper"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/restores"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/shadows"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statesql"
	"github.com/weir-run/weir/runtime/jobmanager/internal/usage"
	"github.com/weir-run/weir/runtime/jobmanager/internal/workflows"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// resourceManager is the role name of an in-process ResourceManager. Its endpoint has this
// JobManager's leadership number.
const resourceManager = "resourcemanager"

// defaultReconcile is how long a new leader waits for tasks to report. TaskManagers look for a
// leader every second, and a takeover should finish within 5 s.
const defaultReconcile = 3 * time.Second

// Redis is the server of the Redis state backend; statestore/redis.Store implements it.
type Redis = master.Redis

// Config configures a Manager. Storage, Cores, Check, Letters and Log are required.
type Config struct {
	// Admit, if set, may refuse a deployment, a rollback, or another use of a job's resources.
	// current is nil unless next replaces it.
	Admit func(next, current *functions.Job) error

	Storage checkpoint.Storage
	Cores   int // number of CPUs, used to pace checkpoints with interval auto
	// Memory is the budget of the process. If it is nil, memory has no limit.
	Memory *membudget.Budget
	// Check verifies a job's external dependencies, such as topics. An error refuses the
	// deployment.
	Check func(ctx context.Context, job *functions.Job) (checked []string, err error)
	// Warnings are further checks of a version, which must not do I/O. Their results are returned by
	// its deployment, and shown while it is current.
	Warnings []func(*functions.Job) []functions.Warning
	// Sandbox creates an instance of a module. If it is set, a deployment first replays the job's
	// workflow runs and decodes a sample of its state with the new modules.
	Sandbox func(ctx context.Context, m *functions.Module, settings map[string]string) (Guest, error)
	// Reach is not used.
	//
	// Deprecated: TaskManagers compare their own checks; see taskmanager.Config.Watch.
	Reach func(ctx context.Context, cluster functions.Cluster) error
	// ClusterID returns the ID of a Kafka cluster. If it is nil, clusters are compared by address.
	ClusterID func(ctx context.Context, cluster functions.Cluster) (string, error)
	// Forget removes a deleted job's state from external backends, by UID. It is retried, and must
	// be idempotent.
	Forget func(ctx context.Context, job string) error
	// Redis, if set, is checked for lost, outdated and foreign state. A job's keys are removed from it
	// only if no other writer has them, so Forget must not remove them.
	Redis Redis
	// AwaitInput blocks until an ingress of a sleeping job has records after the given positions. It
	// waits through an outage, and may call router.ReportWatch. An error wakes the job, so that its tasks
	// report the problem. If it is nil, jobs with ingresses never sleep.
	AwaitInput func(ctx context.Context, job *functions.Job, in *functions.Ingress, positions []router.Position) error
	// Reserver, if set, measures and releases what ingresses reserve at their sources.
	Reserver router.Reserver
	// Appends reports whether repeated output to an egress is a duplicate. If it is nil, all output is.
	Appends func(context.Context, *functions.Egress) bool
	// Logs lists the partitions that a Kafka ingress reads, with their offsets at a time unless that is
	// zero. If it is nil, offsets cannot be set.
	Logs func(ctx context.Context, in *functions.Ingress, at time.Time) ([]router.Log, error)
	// Rewind, if set, returns an error if a restore cannot return an ingress to earlier positions. It
	// may instead return a copy of the ingress that reads all of its source again.
	Rewind func(context.Context, *functions.Ingress, []router.Position) (*functions.Ingress, error)
	// Dispatch delivers redriven dead letters and commands for workflow runs. The default is Manager.Call.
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
	// RequestBudget is the rate of S3 requests per second and job at which the auto interval is
	// lengthened. 0 is 200 for jobs on several TaskManagers, and a negative number is no budget.
	RequestBudget int
	// Behind is how many bytes of changes may remain unread when a warm-up ends. The default is 4
	// MiB, and a negative value disables warm-ups.
	Behind int64
	// Reconcile is how long a new leader waits for a job's tasks to report. The default is 3 s.
	Reconcile time.Duration
	// Stagger is the longest delay of a restart if a job's processes keep dying. If it is 0, deaths are
	// not counted.
	Stagger time.Duration
	// Modules, if set, lets savepoints and backups carry modules.
	Modules interface {
		Get(digest string) ([]byte, error)
		Store(ctx context.Context, module []byte) error
	}
	// ModuleSize, if set, makes modules count as stored data. It returns 0 for a missing module.
	ModuleSize func(ctx context.Context, digest string) (int64, error)
	// FreeStorage, if set, returns the free bytes of Storage, which limit savepoints.
	FreeStorage func() (int64, error)
	// Backups says where backups go, and when.
	Backups backup.Config
	// SQL, if set, enables Manager.SQL.
	SQL *SQLLimits
	// Sample turns on the periodic sampling of all jobs, for History, Overview, the metric of stalls and
	// the usage totals.
	Sample bool
	// Superseded, if set, reports whether another JobManager has become the leader.
	Superseded func(ctx context.Context) (bool, error)
	// Replaced, if set, turns on the checks of Manager.Fit. It is called if TaskManagers follow a later
	// leader while this one cannot use the storage, and must end the term.
	Replaced func()
	Meter    metric.Meter       // takes Metrics; nil measures nothing
	Tracing  *telemetry.Tracing // nil traces nothing
}

// Manager is the JobManager role. Its methods are the control API, and it runs one master per job.
// It holds only pointers, so methods with a value receiver act on the same JobManager.
type Manager struct {
	config     *Config
	endpoint   *wire.Endpoint
	background *errgroup.Group // joined by Run
	leader     *admission.Leader
	fitness    *fitness.Leader
	registry   *registry.Registry
	reaper     *reaper.Reaper
	quotas     *quotas.Ledger
	usage      *usage.Store
	savepoints *savepoints.Catalog
	masters    *master.Factory
	jobs       *directory.Directory
	snapshots  *snapshots.Reader
	observer   *observe.Observer
	dispatcher *dispatch.Dispatcher
	deployer   *deployment.Deployer
	restores   *restores.Service
	erasures   *erasures.Service
	backups    *backups.Service
	letters    *deadletters.Service
	shadows    *shadows.Supervisor
	sql        *statesql.Service
	workflows  *workflows.Service
}

// New returns a Manager for an endpoint. Nothing runs until Run is called.
func New(endpoint *wire.Endpoint, config Config) *Manager {
	_, leadership := wire.ParseLeader(endpoint.Name())
	resources, remote := cmp.Or(config.Resources, wire.LeaderName(resourceManager, leadership)), config.Resources != ""
	storage, log, lead := config.Storage, config.Log, admission.Leader{Elected: leadership > 0, Superseded: config.Superseded}

	m := &Manager{config: &config, endpoint: endpoint, background: &errgroup.Group{}, leader: &lead, registry: registry.New(storage)}
	m.reaper = &reaper.Reaper{Reserver: config.Reserver, Log: log, Registry: m.registry, Background: m.background}
	if config.Forget != nil || config.Redis != nil {
		m.reaper.Forget = m.forget
	}
	m.quotas = quotas.New(storage, endpoint.Send)
	m.usage = usage.New(storage, log)
	m.savepoints = savepoints.New(storage, log, m.background)
	m.snapshots = snapshots.NewReader(storage, m.savepoints)
	m.jobs = directory.New(m.registry)
	m.fitness = &fitness.Leader{Number: leadership, Storage: storage, Log: log, SlowWrites: m.slowWrites}
	m.observer = observe.New(m.jobs)
	m.dispatcher = dispatch.New(dispatch.Config{
		Endpoint: endpoint, Resources: resources, RemoteResources: remote,
		Jobs: m.jobs, Collect: m.observer.Collect, Webhook: config.Webhook,
		LogRefusal: func(h *master.Handle, text string) {
			if m.observer.LogRefusal(h, text) {
				log.Warn("webhook request refused", "job", h.Name, "cause", text)
			}
		},
	})
	m.masters = &master.Factory{
		Endpoint: endpoint, Resources: resources, RemoteResources: remote, ChecksHosts: config.Replaced != nil, Background: m.background,
		Leader: lead, Policy: config.Admit, Registry: m.registry, Quotas: m.quotas, Reaper: m.reaper, Starts: make(chan struct{}, master.MaxStarts),
		Jobs: m.jobs, Calls: m.dispatcher, Watched: m.observer.Watched, Memory: config.Memory, Redis: config.Redis,
		Deaths: crashloop.New(config.Stagger, log), Stagger: config.Stagger, Started: time.Now(),
		Storage: storage, Log: log, Tracing: config.Tracing, Cores: config.Cores, Behind: config.Behind,
		Inline: cmp.Or(config.Inline, checkpoint.InlineBytes), Reconcile: cmp.Or(config.Reconcile, defaultReconcile),
		AwaitInput: config.AwaitInput, Reserver: config.Reserver, RequestBudget: config.RequestBudget, Warnings: config.Warnings, Modules: config.Modules, ModuleSize: config.ModuleSize,
	}
	if config.Meter != nil {
		m.quotas.Export(config.Meter)
		m.masters.Instruments = metrics.New(config.Meter, m.jobs.Metrics, m.fitness.StorageDown)
		m.usage.Measure(config.Meter)
	}
	m.deployer = &deployment.Deployer{
		Jobs: m.jobs, Masters: m.masters, Quotas: m.quotas, Savepoints: m.savepoints, Registry: m.registry,
		Storage: storage, Leader: lead, Policy: config.Admit, Log: log, Survey: m.dispatcher.Survey,
		Check: config.Check, ClusterID: config.ClusterID, KafkaPrefix: config.KafkaPrefix, NoBroker: config.NoBroker,
		Snapshots: m.snapshots, Sandbox: config.Sandbox, Rewind: config.Rewind, Logs: config.Logs,
	}
	m.masters.Scale = m.deployer.Autoscale
	m.letters = &deadletters.Service{
		Inspect: m.jobs.Inspect, Snapshots: m.snapshots, Policy: config.Admit,
		ReadTopics: config.Letters, Decode: config.DecodeLetters, Dispatch: m.Call,
	}
	m.masters.CountOldLetters = m.letters.CountOld
	if config.Dispatch != nil {
		m.letters.Dispatch = m.dispatcher.Waking(config.Dispatch)
	}
	m.shadows = shadows.New(shadows.Config{
		Jobs: m.jobs, Control: m, Deployer: m.deployer, Savepoints: m.savepoints, Snapshots: m.snapshots,
		Storage: storage, Leader: lead, Policy: config.Admit, Log: log,
	})
	m.deployer.HasShadow = m.shadows.Has
	m.restores = &restores.Service{Deployer: m.deployer, Rewind: config.Rewind, Appends: config.Appends}
	m.sql = newSQL(m)
	m.workflows = workflows.NewService(m.jobs.Find, m.snapshots, m.dispatcher.CallJob, endpoint.AllSupport)
	m.erasures = &erasures.Service{Storage: storage, Snapshots: m.snapshots, Letters: m.letters, Forget: m.reaper.Forget, OtherCopies: m.addCopies}
	m.backups = newBackups(m)
	return m
}

// Run loads the jobs and serves until ctx ends. It then returns at once; call Drain first for a
// graceful shutdown.
func (m *Manager) Run(ctx context.Context) error {
	group, inner := errgroup.WithContext(ctx)
	defer func() {
		m.jobs.RunWith(nil)
		_ = group.Wait() // masters keep their errors to their jobs
		_ = m.background.Wait()
	}()
	defer m.dispatcher.Close()
	defer m.shadows.Open(inner)()
	m.jobs.RunWith(func(h *master.Handle) {
		group.Go(func() error {
			err := h.Run(inner)
			if h.Deleted() {
				m.observer.Forget(h)
			}
			return err
		})
	})
	if err := m.load(ctx); err != nil {
		if ctx.Err() != nil { // canceled during startup
			return nil
		}
		return err
	}
	if err := m.savepoints.FailUnfinished(ctx); err != nil && ctx.Err() == nil {
		m.config.Log.Warn("cannot clean up unfinished savepoints", "err", err)
	}
	m.jobs.MarkLoaded()
	m.endpoint.Watch()
	periodic, stop := context.WithCancel(inner)
	defer stop()
	if m.config.Sample {
		group.Go(func() error { m.observer.Sample(periodic); return nil })
		group.Go(func() error { m.usage.Run(periodic); return nil })
	}
	if m.config.Replaced != nil {
		group.Go(func() error { m.fitness.Run(periodic); return nil })
	}
	if m.config.Backups.Open != nil {
		group.Go(func() error { m.backups.Run(periodic); return nil })
	}
	group.Go(func() error { m.watchSavepoints(periodic); return nil })
	group.Go(func() error { m.masters.Deaths.Run(periodic); return nil })
	m.reaper.Sweep(ctx)
	tombstones := time.NewTicker(tombstoneSweep)
	defer tombstones.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tombstones.C:
			m.reaper.Sweep(ctx)
		case <-m.endpoint.Ready():
			if ctx.Err() != nil { // select picks at random, and a stopped JobManager must do nothing
				return nil
			}
			received, err := m.endpoint.Receive()
			if err != nil {
				return fmt.Errorf("jobmanager: %w", err)
			}
			for _, r := range received {
				m.handle(inner, r)
			}
		}
	}
}

func (m *Manager) handle(ctx context.Context, r wire.Received) {
	switch message := r.Message.(type) {
	case *wire.Ping:
		m.pinged(ctx, r.From, message)
	case *wire.Used:
		m.usage.Add(message.Namespaces)
	default:
		m.dispatcher.Route(r)
	}
}

func (m *Manager) load(ctx context.Context) error {
	if err := m.quotas.Load(ctx); err != nil {
		return err
	}
	if m.config.Sample {
		_ = m.usage.Flush(ctx, nil) // jobs do not need the totals, and Store.Run retries
	}
	records, err := m.registry.Load(ctx)
	if err != nil {
		return err
	}
	m.shadows.Restore(ctx, records, func() {
		for _, r := range records {
			if r.Deleted {
				m.reaper.Schedule(ctx, r)
				continue
			}
			m.jobs.Add(m.masters.Load(r))
		}
	})
	return nil
}

// Ready returns nil if jobs can be deployed and called.
func (m *Manager) Ready(context.Context) error { return m.jobs.CheckReady() }

// CheckLeader returns a *router.Problem if another JobManager has become the leader, and another error
// if the storage cannot tell.
func (m *Manager) CheckLeader(ctx context.Context) error { return m.leader.Check(ctx) }

// Call sends a call to the task that owns its address and waits for the response. It is a
// router.Dispatch.
func (m *Manager) Call(ctx context.Context, call *router.Call) (router.Answer, error) {
	return m.dispatcher.Call(ctx, call)
}

// Dispatch returns a router.Dispatch that passes calls to next. It takes over webhooks and calls that
// wake a job. If next has no task for a call, the response says why the job is not running.
func (m *Manager) Dispatch(next router.Dispatch) router.Dispatch { return m.dispatcher.Wrap(next) }

// drainLimit is below the 30 s after which orchestrators kill a process.
const drainLimit = 25 * time.Second

// drainNotice is the time after which Drain logs what its jobs are waiting for.
const drainNotice = 2 * time.Second

// Drain stops every job after a final checkpoint, so that the next JobManager resumes it from
// there. It waits up to 25 seconds for all output to be published.
func (m *Manager) Drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	m.jobs.RefuseNewWork()
	left := m.jobs.All()
	for _, h := range left {
		h.Drain()
	}
	notice := time.NewTimer(drainNotice)
	defer notice.Stop()
	for len(left) > 0 {
		select {
		case <-left[0].Done(): // stopped, or deleted meanwhile
			left = left[1:]
		case <-notice.C:
			for _, h := range left {
				h.LogHoldup(drainLimit)
			}
		case <-ctx.Done():
			m.config.Log.Warn("timed out waiting for final checkpoints; those jobs will resume from their last checkpoint without data loss", "limit", drainLimit)
			return nil
		}
	}
	m.jobs.FlushHistories(ctx)
	return nil
}

// tombstoneSweep is the interval between sweeps of deleted jobs.
const tombstoneSweep = time.Hour
