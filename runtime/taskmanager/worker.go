package taskmanager

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// worker is one attempt of one job in this TaskManager. Its goroutine owns what is not marked otherwise.
type worker struct {
	config   Config
	manager  *Manager
	log      *slog.Logger
	attempt  wire.Attempt
	job      string
	prefix   string
	term     atomic.Uint64 // of the JobManager that leads; for file names
	seed     uint64
	width    int                          // parallelism of the job
	groups   int                          // key groups of the job
	places   []wire.Place                 // of each task
	needs    map[string]functions.Cluster // by their keys; a version with others begins another attempt
	cancel   context.CancelFunc
	storage  watchedStorage
	over     atomic.Bool // it is to end
	hung     int         // heartbeats in which the storage has kept it from that; of the manager's goroutine, as are the next four
	halting  bool
	slots    int          // that it was deployed to
	group    string       // slot group of the job
	orphaned bool         // it ends because the JobManager was lost
	failed   *wire.Failed // how it ended by itself; the manager's from then on

	wake      chan struct{} // control, snapshots and events signal it
	control   *wire.Inbox[wire.Message]
	snapshots *wire.Inbox[*snapshot.Snapshot]
	events    *wire.Inbox[func() error] // from goroutines of this worker, to be run in its loop
	failure   chan error                // capacity 1: the first error ends the attempt

	program   *plan.Plan
	callable  atomic.Pointer[plan.Plan] // that calls are for, for the front
	running   atomic.Pointer[[]*task]   // all tasks by number, for the front; nil before Start
	local     []*task
	inboxes   []*wire.Inbox[[]byte] // by task number; nil of tasks elsewhere
	exchange  *wire.Exchange        // with tasks in other processes; nil without
	lanes     *publisher.Set
	upcoming  *plan.Plan
	preparing int          // versions that are being prepared
	asked     uint64       // which of them is to take over: the last
	linked    []*plan.Plan // all whose modules are held
	switched  int          // version that a trigger has switched the tasks to
	settled   int          // version that has a commit of this attempt
	logs      *logRing
	letters   output.LogLimiter
	latency   latency
	started   time.Time

	epochs   *snapshot.Tracker
	writer   snapshot.Writer
	spiller  *queue.Spiller
	limits   queue.Limits
	tenant   *quota.Tenant
	loaded   bool             // the tasks have their state
	standby  *restore.Standby // has read ahead for this attempt; nil: nobody
	retained *restore.Retained
	ending   atomic.Bool // the same, for the egress's goroutines
	unsent   inFlight    // batches of at-least-once output that no broker has yet; of any goroutine
	reported bool
	restored bool // everything that the manifest holds for these tasks is in them
	sent     bool // at the end: no snapshot holds at-least-once output of theirs that is not acknowledged
	closing  bool // what events bring is only to be closed
}

func newWorker(m *Manager, d *wire.Deploy, cancel context.CancelFunc) *worker {
	wake := make(chan struct{}, 1)
	w := &worker{
		config: m.config, manager: m, attempt: d.Attempt, job: d.Version.Job.Name, prefix: d.Prefix, seed: rand.Uint64(),
		slots: len(d.Tasks), group: d.Version.Job.Placement.Group(), width: d.Version.Job.Parallelism, groups: d.Version.Job.KeyGroups, places: d.Places, needs: wire.Clusters(&d.Version.Job), cancel: cancel, wake: wake,
		log:     m.log.With("job", d.Version.Job.Name, "attempt", d.Attempt.Attempt),
		control: wire.NewInbox[wire.Message](wake), snapshots: wire.NewInbox[*snapshot.Snapshot](wake), events: wire.NewInbox[func() error](wake),
		epochs: snapshot.NewTracker(len(d.Tasks), snapshot.CutOf(d.Manifest)), failure: make(chan error, 1), logs: newLogRing(), limits: queue.NewLimits(m.config.Spill.Memory, m.config.Spill.Disk), tenant: m.tenant(d.Version.Job.Namespace),
	}
	w.storage.Storage, w.config.Storage = m.config.Storage, &w.storage
	w.term.Store(d.Term)
	w.lanes = publisher.NewSet(publisher.Config{
		Tasks: d.Tasks, Began: d.Manifest.Number, ShareBytes: m.config.LittleBytes,
		Storage: &w.storage, Tracing: m.config.Tracing, Log: w.log,
	})
	return w
}

// run restores, waits for Start, and works until the attempt ends.
func (w *worker) run(ctx context.Context, d *wire.Deploy) error {
	ctx, cancel := context.WithCancel(ctx)
	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { w.over.Store(true) })
	defer func() {
		w.running.Store(nil) // a call that comes too late to be told finds no task
		w.manager.front.close(w)
		cancel()
		_ = group.Wait() // their errors came through fail
		w.close(ctx)
	}()
	deployed, err := w.restore(ctx, group, d)
	if err != nil {
		return w.cause(err)
	}
	w.send(deployed)
	for {
		select {
		case err := <-w.failure:
			return err
		case <-ctx.Done():
			return w.cause(ctx.Err())
		case <-w.wake:
		}
		if err := w.cause(ctx.Err()); err != nil { // as in spiller.runWrites
			return err
		}
		if err := w.turn(ctx, group); err != nil {
			return err
		}
	}
}

// cause is why the attempt ends: the first error of a goroutine, when there is one, else what its end looked like here.
func (w *worker) cause(err error) error {
	select {
	case first := <-w.failure:
		return first
	default:
		return err
	}
}

// turn handles everything that waits.
func (w *worker) turn(ctx context.Context, group *errgroup.Group) error {
	for _, event := range w.events.Take(nil) {
		if err := event(); err != nil {
			return err
		}
	}
	for _, m := range w.control.Take(nil) {
		if err := w.handle(ctx, group, m); err != nil {
			return err
		}
	}
	for _, s := range w.snapshots.Take(nil) {
		w.persist(ctx, w.epochs.Add(s))
	}
	return nil
}

func (w *worker) handle(ctx context.Context, group *errgroup.Group, m wire.Message) error {
	switch c := m.(type) {
	case *wire.Start:
		w.start(ctx, group)
	case *wire.Prepare:
		if c.Restart {
			clusters, before := w.program.Clusters, w.lanes.TakeSpare() // lanes from an abandoned plan may be fenced by now
			group.Go(func() error {
				before.Close(w.log)
				if len(c.Tasks) > 0 {
					w.prepareLanes(ctx, c, clusters)
				} else {
					w.rehearse(ctx, c)
				}
				return nil
			})
			return nil
		}
		w.preparing++
		w.asked = c.ID
		group.Go(func() error { w.prepare(ctx, c); return nil })
	case *wire.Trigger:
		w.seal(wire.Barrier{Trigger: c.Trigger, Switch: c.Switch, Final: c.Final})
		if c.Switch != 0 {
			w.switchTo(c.Switch)
		}
		w.persist(ctx, w.epochs.Trigger(c, w.traceOf(c.Trace)))
	case *wire.Complete:
		return w.complete(ctx, c)
	case *wire.Abort:
		w.abort(c.Trigger)
	case introduction:
		w.introduce()
	case *wire.Adopt:
		return w.adopt(ctx, c)
	case *wire.Fold:
		group.Go(func() error { w.fold(ctx, c); return nil })
	case *wire.Query:
		w.query(c)
	default:
		return fmt.Errorf("worker got unexpected %T", m)
	}
	return nil
}

// switchTo lets calls in for the functions of the version that tasks switch to, behind the barrier that has them do so. Whoever deploys it
// may be told of the commit before this worker is. When the epoch fails tasks keep the version, and the next one commits it.
func (w *worker) switchTo(version int) {
	w.switched = version
	if w.upcoming != nil && w.upcoming.Version == version {
		w.callable.Store(w.upcoming)
		w.manager.front.open(w, w.upcoming)
	}
}

// start lets the tasks run.
func (w *worker) start(ctx context.Context, group *errgroup.Group) {
	w.started = time.Now()
	for _, t := range w.local {
		for i := range t.ingress.Sources {
			source := t.ingress.Sources[i].Ingress
			group.Go(func() error { return w.report(source.Run(ctx)) })
			group.Go(func() error { forward(ctx, source.Ready(), t.wake); return nil })
		}
		group.Go(func() error {
			err := t.run(ctx)
			t.broken = err != nil
			return w.report(err)
		})
	}
	tasks := append([]*task(nil), w.local...)
	w.running.Store(&tasks)
	observed := monitor.Worker{Job: w.job, Lanes: w.lanes.Stats}
	for _, t := range w.local {
		observed.Meters = append(observed.Meters, t.meter)
	}
	w.manager.instruments.Add(w.attempt, observed)
	w.manager.front.open(w, w.program)
}

// forward passes the signals of an ingress on to its task, which waits on one channel for everything.
func forward(ctx context.Context, from <-chan struct{}, to chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-from:
		}
		select {
		case to <- struct{}{}:
		default: // the task is awake
		}
	}
}

// report hands the error that ends a goroutine to the worker's loop.
func (w *worker) report(err error) error {
	if err != nil {
		w.fail(err)
	}
	return err
}

// fail ends the attempt. Any goroutine may call it; the first error counts.
func (w *worker) fail(err error) {
	select {
	case w.failure <- err:
	default: // an earlier error ends the attempt already
	}
}

func (w *worker) send(m wire.Message) { w.manager.toJobManager(m) }

// want is called by tasks.
func (w *worker) want(want wire.Want) {
	want.Attempt = w.attempt
	w.send(&want)
}

// enqueue puts a message into the mailbox of the task that owns its key; false before Start and in another TaskManager.
func (w *worker) enqueue(m *functions.Message) bool {
	t := w.runningOwner(m.Key)
	if t == nil {
		return false
	}
	t.commands.Put(command{message: m})
	return true
}

// runningOwner is the task of a key; nil before Start and in another TaskManager. Any goroutine may call it.
func (w *worker) runningOwner(key []byte) *task {
	tasks := w.running.Load()
	if tasks == nil {
		return nil
	}
	for _, t := range *tasks {
		if t.scope.ID == functions.Owner(t.scope.GroupOf(key), t.scope.Groups, t.scope.Tasks) {
			return t
		}
	}
	return nil
}

// elsewhere is the TaskManager with the task of a key, when it is another one. Any goroutine may call it.
func (w *worker) elsewhere(key []byte) string {
	if len(w.places) < w.width {
		return ""
	}
	groups := w.groups
	place := w.places[functions.Owner(functions.GroupOf(functions.Hash(key), groups), groups, w.width)]
	if place.Endpoint == w.manager.endpoint.Name() {
		return ""
	}
	return place.Endpoint
}

// overloaded says that a task has no room for requests.
func (w *worker) overloaded() bool {
	tasks := w.running.Load()
	if tasks == nil {
		return false
	}
	for _, t := range *tasks {
		if t.scope.Stats.Held.Load() > callLimit {
			return true
		}
	}
	return false
}

// functionID is the number of a function that the version has, or that one before it had.
func (w *worker) functionID(name string) (uint16, bool) {
	p := w.callable.Load()
	if p == nil {
		return 0, false
	}
	id, ok := p.IDs[name]
	return id, ok
}

// callee is the number of a function that the version has.
func (w *worker) callee(name string) (uint16, bool) {
	p := w.callable.Load()
	if p == nil {
		return 0, false
	}
	id, known := p.IDs[name]
	return id, known && p.Functions[id].Module >= 0
}

// fold makes one base, or one delta, out of files, in background and within its own goroutine.
func (w *worker) fold(ctx context.Context, c *wire.Fold) {
	answer := &wire.Folded{Attempt: w.attempt, Name: c.Name, Merge: c.Merge}
	groups, now := functions.KeyGroup(c.Groups), time.Now().UnixMilli()
	if c.Now != 0 { // this clock may be ahead, and a base lacks for the whole job what has expired
		now = min(now, c.Now)
	}
	var file checkpoint.FileRef
	var err error
	storage := checkpoint.WithInline(w.config.Storage, c.Inline)
	if c.Merge {
		file, err = checkpoint.MergeFiles(ctx, storage, c.Name, c.Deltas, 0, groups)
	} else {
		file, err = checkpoint.FoldFiles(ctx, storage, c.Name, c.Bases, c.Deltas, 0, groups, now)
	}
	if err != nil {
		answer.Error = err.Error()
	}
	answer.File = file
	w.send(answer)
}

// close frees what the attempt holds; its goroutines have ended, and so has ctx.
func (w *worker) close(ctx context.Context) {
	w.manager.instruments.Remove(w.attempt)
	w.inboxClose()
	if w.standby != nil {
		w.standby.Cancel()
	}
	if w.exchange != nil {
		w.exchange.Close()
	}
	w.closing = true
	for _, event := range w.events.Take(nil) {
		_ = event() // the attempt is over
	}
	w.sent = w.restored
	for _, t := range w.local {
		for i := range t.ingress.Sources {
			if w.started.IsZero() {
				_ = t.ingress.Sources[i].Ingress.Run(ctx) // the attempt ended before it ran: it only gives its connections back
			}
		}
		t.executor.Release()
		t.upcoming.Close()
		for _, c := range t.commands.Take(nil) {
			c.ready.Close()
			if c.acked != nil {
				t.output.Acknowledge(c.acked)
			}
		}
		w.sent = w.sent && !t.output.UnackedInSnapshot()
	}
	w.retainState()
	for _, p := range w.linked {
		p.Close()
	}
	if w.program != nil {
		for _, c := range w.program.Clusters {
			if c.Egress == nil {
				continue
			}
			if err := c.Egress.Close(); err != nil {
				w.log.Warn("egress left open", "cluster", c.Key, "err", err)
			}
		}
	}
}

func (w *worker) inboxClose() {
	for _, t := range w.local {
		t.inbox.Close()
	}
}

var _ router.Dispatch = (*Manager)(nil).Dispatch
