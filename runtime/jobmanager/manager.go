package jobmanager

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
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

// Manager is the JobManager role: dispatcher of jobs, and one master for each.
type Manager struct {
	config      Config
	endpoint    *wire.Endpoint
	registry    *registry.Registry
	background  errgroup.Group // sweeps
	instruments *instruments   // nil without a Meter
	calls       *calls
	quotas      quotas
	surveys     surveys
	looks       singleflight.Group // for Kafka clusters, by their keys
	readers     *statequery.Pool   // of checkpoints
	resources   string             // endpoint of the ResourceManager
	leads       bool               // of several JobManagers, or after one: tasks may run that have begun under another
	stale       atomic.Uint64      // control messages dropped
	ready       chan struct{}      // closed when all jobs of the registry are loaded
	over        chan struct{}      // closed when Run takes no more messages

	mu         sync.Mutex // guards what follows; a leaf
	masters    map[string]*master
	byUID      map[string]*master
	owners     owners
	proposal   map[string][]ownedFunction         // jobs that somebody waits for a deployment of, and what they are to have
	unmade     map[ownedFunction]*registry.Record // first records whose write has failed, and that may be there
	savepoints map[string]int                     // readers of those with which something is done
	removed    []removal                          // jobs that were deleted and whose last record is still there
	start      func(*master)                      // nil when Run has ended, or is about to
	stopping   bool
}

// New makes a Manager on its endpoint; nothing runs before Run.
func New(endpoint *wire.Endpoint, config Config) *Manager {
	config.Reconcile = cmp.Or(config.Reconcile, defaultReconcile)
	if config.Inline == 0 {
		config.Inline = checkpoint.InlineBytes
	}
	m := &Manager{
		config: config, endpoint: endpoint, registry: registry.New(config.Storage), ready: make(chan struct{}), over: make(chan struct{}),
		calls: newCalls(), masters: map[string]*master{}, byUID: map[string]*master{}, proposal: map[string][]ownedFunction{}, unmade: map[ownedFunction]*registry.Record{},
		savepoints: map[string]int{}, quotas: quotas{send: endpoint.Send, jobs: map[string]*holding{}}, readers: statequery.NewPool(config.Storage),
	}
	_, number := wire.ParseLeader(endpoint.Name())
	m.resources, m.leads = cmp.Or(config.Resources, wire.LeaderName(resourceManager, number)), number > 0
	if config.Dispatch == nil {
		m.config.Dispatch = m.Call
	}
	if config.Meter != nil {
		m.instruments = newInstruments(m, config.Meter)
	}
	return m
}

// Run loads the jobs and serves until ctx is done. It ends at once, as a crash would: Drain comes before when there is time.
func (m *Manager) Run(ctx context.Context) error {
	group, inner := errgroup.WithContext(ctx)
	defer func() {
		m.mu.Lock()
		m.start = nil
		m.mu.Unlock()
		_ = group.Wait() // masters keep their errors to their jobs
		_ = m.background.Wait()
	}()
	defer close(m.over)
	m.start = func(j *master) { group.Go(func() error { return j.run(inner) }) }
	if err := m.load(ctx); err != nil {
		if ctx.Err() != nil { // it is told to end before it has begun
			return nil
		}
		return err
	}
	if err := m.abandonSavepoints(ctx); err != nil && ctx.Err() == nil {
		m.config.Log.Warn("what is left of savepoints is not removed", "err", err)
	}
	close(m.ready)
	m.endpoint.Watch()
	m.sweepRemoved(ctx)
	tombstones := time.NewTicker(tombstoneSweep)
	defer tombstones.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tombstones.C:
			m.sweepRemoved(ctx)
		case <-m.endpoint.Ready():
			if ctx.Err() != nil { // as in master.run
				return nil
			}
			received, err := m.endpoint.Receive()
			if err != nil {
				return fmt.Errorf("jobmanager: %w", err)
			}
			for _, r := range received {
				m.route(r)
			}
		}
	}
}

func (m *Manager) load(ctx context.Context) error {
	if err := m.loadQuotas(ctx); err != nil {
		return err
	}
	records, err := m.registry.Load(ctx)
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.Deleted {
			m.remember(removal{record: r})
			continue
		}
		j := newMaster(m, r)
		j.inherits = m.leads
		m.add(j)
	}
	return nil
}

// add makes a job one of this JobManager's. One that came too late is the next one's, and who waits for it is told.
func (m *Manager) add(j *master) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.masters[j.record.Name], m.byUID[j.record.UID] = j, j
	maps.DeleteFunc(m.unmade, func(_ ownedFunction, r *registry.Record) bool { return r.Name == j.name })
	m.owners.changes.Add(1)
	if m.start == nil {
		close(j.over)
		return
	}
	m.start(j)
}

// forget drops a job that is deleted.
func (m *Manager) forget(j *master) {
	m.mu.Lock()
	delete(m.masters, j.name)
	delete(m.byUID, j.record.UID)
	m.mu.Unlock()
	m.owners.changes.Add(1)
}

// route hands a message to its job's master. What belongs to another attempt is stale.
func (m *Manager) route(r wire.Received) {
	switch c := r.Message.(type) {
	case *wire.Lost:
		m.lost(c.TaskManager)
		return
	case *wire.Gone:
		if r.From == m.resources {
			m.surveys.lost()
			m.each((*master).forsaken)
		}
		m.lost(r.From)
		return
	case *wire.Here:
		if m.config.Resources != "" && r.From == m.resources {
			m.each((*master).introduce)
		}
		return
	case *wire.Leave:
		m.leaves(r.From)
		return
	case *wire.Call:
		m.take(c.Call(), func(a router.Answer) {
			m.endpoint.TrySend(c.ReplyTo, wire.NewReply(c.ID, &a)) // who waits has a deadline
		})
		return
	case *wire.Reply:
		m.calls.answer(c.ID, c.Answer())
		return
	case *wire.Surveyed:
		m.surveys.answer(c)
		return
	}
	attempt := attemptOf(r.Message)
	m.mu.Lock()
	j := m.byUID[attempt.Job]
	m.mu.Unlock()
	if j == nil {
		m.dismiss(r.From, r.Message)
		return
	}
	if a, ok := r.Message.(*wire.Answer); ok {
		a.TaskManager = r.From
		j.questions.answer(a)
		return
	}
	j.inbox.Put(func(ctx context.Context) error {
		if attempt != j.attempt {
			m.dismiss(r.From, r.Message)
			m.stale.Add(1)
			j.log.Debug("stale message dropped", "from", r.From, "attempt", attempt.Attempt)
			return nil
		}
		return j.receive(ctx, r.From, r.Message)
	})
}

func (m *Manager) lost(taskManager string) {
	for _, j := range m.all() {
		j.inbox.Put(func(ctx context.Context) error { return j.lost(ctx, taskManager) })
	}
}

// leaves has every job move its tasks from a TaskManager that is about to end, and tells it when there are none.
func (m *Manager) leaves(taskManager string) {
	all := m.all()
	var left atomic.Int64 // of those that use it, and of this one, which asks
	left.Store(int64(len(all)) + 1)
	free := func() {
		if left.Add(-1) == 0 {
			m.endpoint.Send(taskManager, &wire.Free{})
		}
	}
	for _, j := range all {
		j.inbox.Put(func(ctx context.Context) error {
			if j.uses(taskManager) { // then nobody says that it is free
				return j.vacate(ctx, taskManager)
			}
			j.warmWithout(taskManager)
			free()
			return nil
		})
	}
	free()
}

func attemptOf(message wire.Message) wire.Attempt {
	switch a := message.(type) {
	case *wire.Deployed:
		return a.Attempt
	case *wire.Running:
		return a.Attempt
	case *wire.Adopted:
		return a.Attempt
	case *wire.Prepared:
		return a.Attempt
	case *wire.Warmed:
		return a.Attempt
	case *wire.Failed:
		return a.Attempt
	case *wire.Waiting:
		return a.Attempt
	case *wire.Want:
		return a.Attempt
	case *wire.Acknowledge:
		return a.Attempt
	case *wire.Published:
		return a.Attempt
	case *wire.Folded:
		return a.Attempt
	case *wire.Halted:
		return a.Attempt
	case *wire.Finished:
		return a.Attempt
	case *wire.Answer:
		return a.Attempt
	case *wire.Grant:
		return a.Attempt
	case *wire.Refuse:
		return a.Attempt
	case *wire.Reserved:
		return a.Attempt
	case *wire.Rebalance:
		return a.Attempt
	}
	return wire.Attempt{}
}

// Deploy makes a job, or a new version of one. It returns when the version runs, at a barrier or after a restart.
func (m *Manager) Deploy(ctx context.Context, job *functions.Job, options DeployOptions) (DeployedView, error) {
	if err := errors.Join(m.Ready(ctx), m.leading(ctx)); err != nil {
		return DeployedView{}, err
	}
	current, err := m.current(ctx, job.Name)
	if err != nil {
		return DeployedView{}, err
	}
	if options.Savepoint != "" {
		release, err := m.reserve(options.Savepoint, false)
		if err != nil {
			return DeployedView{}, err
		}
		defer release()
	}
	if err := options.outdated(current); err != nil {
		return DeployedView{}, err
	}
	job = sized(job, current)
	plan, err := m.plan(ctx, job, current, &options)
	if err != nil || options.DryRun || plan.view.Unchanged {
		if plan == nil {
			return DeployedView{}, err
		}
		plan.view.DryRun = options.DryRun
		if err == nil && !options.DryRun {
			return m.revive(ctx, plan.view)
		}
		return plan.view, err
	}
	release, err := m.proposeUse(job, current != nil)
	if err != nil {
		return DeployedView{}, err
	}
	defer release()
	view := func(checkpoint uint64, restarted bool) DeployedView {
		v := plan.view
		v.Checkpoint, v.Restarted = checkpoint, restarted
		return v
	}
	done := make(chan changed, 1)
	if current == nil {
		return m.create(ctx, job, plan, view, done)
	}
	deleted := refusal(http.StatusConflict, "deploy-in-progress", "the job was deleted meanwhile", "deploy again, which makes it anew")
	j := m.master(job.Name)
	if j == nil {
		return DeployedView{}, deleted
	}
	j.inbox.Put(func(ctx context.Context) error {
		err := options.outdated(j.record)
		if err == nil && (plan.next.Number <= j.record.Latest() || !plan.current(j.record)) {
			err = refusal(http.StatusConflict, "deploy-in-progress", "another deployment of this job came first", "look at it with weir jobs, and deploy again")
		}
		if err != nil {
			done <- changed{err: err}
			return nil
		}
		return j.deploy(ctx, plan.next, view, done)
	})
	deployed, err := m.await(ctx, j, done)
	if m.gone(j, err) {
		err = deleted
	}
	return deployed, err
}

// createLimit is how long the first record of a job may take to be written: what a storage may take for a small file when it is busy, with all its retries.
const createLimit = time.Minute

func (m *Manager) create(ctx context.Context, job *functions.Job, plan *plan, view func(uint64, bool) DeployedView, done chan changed) (DeployedView, error) {
	if plan.savepoint != nil {
		if err := plan.savepoint.Sync(ctx, m.config.Storage); err != nil {
			return DeployedView{}, err
		}
	}
	above, err := m.registry.Vacate(ctx, job.Name)
	if errors.Is(err, checkpoint.ErrExists) && m.leads {
		return DeployedView{}, m.pickUp(ctx, job.Name, err)
	}
	if err != nil {
		return DeployedView{}, err
	}
	r := registry.NewRecord(newUID(), above, plan.next, plan.from)
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), createLimit) // who asks may go, and the record would be there without its job
	defer cancel()
	if err := m.registry.Save(saving, r); err != nil {
		m.config.Log.Warn("job is not made, or is there with the next JobManager", "job", job.Name, "err", err)
		m.keepUnmade(r)
		return DeployedView{}, err
	}
	j := newMaster(m, r)
	j.made()
	j.change = &change{version: plan.next.Number, view: func(checkpoint uint64, _ bool) DeployedView { return view(checkpoint, false) }, done: done}
	m.add(j)
	return m.await(ctx, j, done)
}

// pickUp makes a job this leader's that the one before has made since this one read the registry.
func (m *Manager) pickUp(ctx context.Context, name string, cause error) error {
	r, err := m.registry.Newest(ctx, name)
	if err != nil {
		return err
	}
	if r == nil || r.Deleted {
		return cause
	}
	j := newMaster(m, r)
	j.inherits = true
	m.add(j)
	return refusal(http.StatusConflict, "deploy-in-progress", "another JobManager has made this job meanwhile", "look at it with weir jobs, and deploy again")
}

// await waits for the answer of a master; when the caller goes away the change goes on.
func (m *Manager) await(ctx context.Context, j *master, done <-chan changed) (DeployedView, error) {
	c, err := reply(ctx, j, done)
	switch {
	case err != nil && ctx.Err() != nil:
		return DeployedView{}, fmt.Errorf("the change goes on, see weir jobs: %w", err)
	case err != nil:
		return DeployedView{}, err
	case c.err == nil: // as in change
		if c.view.Waiting == "" {
			c.view.Waiting = c.starts.await(ctx)
		}
		c.err = m.leading(ctx)
	}
	return c.view, c.err
}

// newUID names one life of a job: made anew when a job is deleted and created again, so that lanes and files never meet
// those of a predecessor.
func newUID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

func (m *Manager) master(name string) *master {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.masters[name]
}

// Ready is nil when jobs can be deployed and called.
func (m *Manager) Ready(context.Context) error {
	if !m.loaded() {
		return refusal(http.StatusServiceUnavailable, "starting", "weir is starting", "the jobs are being loaded; try again in a moment")
	}
	return nil
}

func (m *Manager) loaded() bool {
	select {
	case <-m.ready:
		return true
	default:
		return false
	}
}
