package master

import (
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/crashloop"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// taskSet tracks a job's slots, where its tasks run, and which TaskManagers have responded to the
// last command.
type taskSet struct {
	*core

	slotsOf  wire.Attempt     // the attempt that holds or has requested slots; zero if none
	placeOf  []wire.Place     // by task
	workers  map[string][]int // tasks by TaskManager
	everUsed map[string]bool  // TaskManagers of all attempts
	answered map[string]bool  // TaskManagers that responded to Deploy, Adopt or Halt
	finished map[string]bool  // TaskManagers that published the final checkpoint
	starting int              // TaskManagers that were asked for Started, and have not sent it
	widest   int              // highest parallelism started since the last epoch
	since    time.Time        // when the tasks started
	lostHost wire.Attempt     // the last attempt that lost a TaskManager
	lostName string           // that TaskManager
	lostAt   time.Time
	restored *api.RestoredView
	result   *eventlog.Result // totals of the TaskManagers that finished

	survivors []wire.Place    // by task: those that reported to a takeover that failed
	finalLoad []wire.TaskLoad // edge counts of their tasks
}

// requestSlots asks for one slot per task, and reports whether the ResourceManager is connected.
func (t *taskSet) requestSlots(deploying bool) bool {
	job := &t.store.Version().Job
	request := &wire.Request{Attempt: t.store.Attempt(), Namespace: job.Namespace, Tasks: job.Parallelism, Placement: job.Placement, Clusters: dependencyKeys(job), Destinations: wire.Clusters(job)}
	request.Spares = spareNeeds(&t.store.Version().Version)
	request.OnDemand = job.ScalesToZero() && !deploying
	if t.deaths().Looping(time.Now()) {
		request.Apart = crashloop.Memory
	}
	before := t.placeOf
	if before == nil {
		before = t.survivors
	}
	for _, place := range before {
		request.Before = append(request.Before, place.Endpoint)
	}
	t.slotsOf, t.finalLoad = t.store.Attempt(), nil
	return t.env.askResources(request)
}

// holdSlots reports the job's slots to a ResourceManager that started after the attempt.
func (t *taskSet) holdSlots() {
	job := &t.store.Version().Job
	t.env.Endpoint.Send(t.env.Resources, &wire.Hold{Attempt: t.slotsOf, Namespace: job.Namespace, Places: t.placeOf, Placement: job.Placement, Clusters: dependencyKeys(job), Destinations: wire.Clusters(job),
		Spares: spareNeeds(&t.store.Version().Version)})
}

// releaseSlots releases the slots of a stopped job. A restarting job keeps them, even during its
// restart delay, so that another job cannot take them.
func (t *taskSet) releaseSlots() {
	if t.life.Phase() != lifecycle.Idle && !t.life.Done() || t.slotsOf == (wire.Attempt{}) {
		return
	}
	t.env.Endpoint.Send(t.env.Resources, &wire.Release{Attempt: t.slotsOf})
	t.slotsOf = wire.Attempt{}
}

// place records where the tasks of an attempt run.
func (t *taskSet) place(places []wire.Place) {
	t.placeOf, t.workers, t.answered, t.finished = places, map[string][]int{}, map[string]bool{}, map[string]bool{}
	for task, place := range places {
		t.workers[place.Endpoint] = append(t.workers[place.Endpoint], task)
		t.everUsed[place.Endpoint] = true
	}
	t.env.Quotas.Place(t.store.Record().Name, t.workers)
}

// disconnected returns the workers that a remote ResourceManager chose but this process cannot
// reach. No Lost message will arrive for them. Call it before deploy, in case one reconnects in
// between.
func (t *taskSet) disconnected() (names []string) {
	for name := range t.workers {
		if t.env.RemoteResources && !t.env.Endpoint.Reaches(name) {
			names = append(names, name)
		}
	}
	return names
}

// deploy tells the workers to restore their tasks. The first also recovers the orphaned lanes.
func (t *taskSet) deploy(orphans []checkpoint.Lane, warmUp uint64, lazy bool) {
	s := t.store
	trunks := !slices.ContainsFunc(t.placeOf, func(p wire.Place) bool { return !t.env.Endpoint.Supports(p.Endpoint, wire.FeatureTrunks) })
	for _, worker := range slices.Sorted(maps.Keys(t.workers)) {
		t.env.Endpoint.Send(worker, &wire.Deploy{
			Attempt: s.Attempt(), Version: s.Version().Version, Prefix: registry.FilesPrefix(s.Record().UID),
			Term: s.Term(), Manifest: s.Manifest(), Orphans: orphans, Divert: s.Diverting(), Trunks: trunks,
			Tasks: t.workers[worker], Places: t.placeOf, Widest: t.widest, Warm: warmUp, PagedMaps: t.allowsPagedMaps(),
			SharedTransactions: t.allowsSharedTransactions(), WindowTransfers: t.allowsWindowTransfers(), Lazy: lazy,
		})
		orphans = nil
	}
}

// allowsPagedMaps reports whether tasks may write state that older releases cannot read. During a
// rolling upgrade they must not start to, because the job may still move to an older TaskManager.
func (t *taskSet) allowsPagedMaps() bool {
	return t.store.Manifest().PagedMaps || t.env.Endpoint.AllSupport(wire.FeaturePagedMaps)
}

// allowsSharedTransactions is like allowsPagedMaps, for output.
func (t *taskSet) allowsSharedTransactions() bool {
	return t.store.Manifest().SharesOutput() || t.env.Endpoint.AllSupport(wire.FeatureSharedTransactions)
}

// allowsWindowTransfers is like allowsPagedMaps, for oversized windows.
func (t *taskSet) allowsWindowTransfers() bool {
	return t.store.Manifest().WindowTransfers || t.env.Endpoint.AllSupport(wire.FeatureWindowTransfers)
}

// adopt takes over tasks that are already running.
func (t *taskSet) adopt(places []wire.Place, trigger uint64) {
	s := t.store
	t.place(places)
	t.slotsOf = s.Attempt()
	t.holdSlots()
	for _, worker := range slices.Sorted(maps.Keys(t.workers)) {
		t.env.Endpoint.Send(worker, &wire.Adopt{PagedMaps: t.allowsPagedMaps(), Attempt: s.Attempt(), Term: s.Term(), Number: s.Manifest().LastEpoch(), Trigger: trigger, EventTime: s.Manifest().EventTime,
			LettersFull: lettersFull(s) != "", Loads: s.Manifest().Loads, SharedTransactions: t.allowsSharedTransactions(), WindowTransfers: t.allowsWindowTransfers()})
	}
}

// deployed records that a worker has restored its tasks, and reports whether all have.
func (t *taskSet) deployed(from string, d *wire.Deployed) bool {
	restored := api.RestoredView{Checkpoint: t.store.Manifest().Number}
	if t.restored != nil && len(t.answered) > 0 {
		restored = *t.restored // a copy, because views share the old one
	}
	restored.Millis = max(restored.Millis, d.Millis)
	restored.Keys += d.Keys
	restored.Messages += d.Messages
	restored.Outboxes += d.Outboxes
	t.restored = &restored
	return t.responded(from)
}

// start lets the tasks run. With report, each worker responds when they accept calls.
func (t *taskSet) start(report bool) {
	t.starting = 0
	if report {
		t.starting = len(t.workers)
	}
	t.widest = max(t.widest, len(t.placeOf))
	for _, watch := range t.env.Watched(t.store.Attempt().Job) {
		t.broadcast(&wire.Query{Attempt: t.store.Attempt(), Watch: watch})
	}
	t.broadcast(&wire.Start{Attempt: t.store.Attempt(), Report: report})
}

// started counts a response to start, and sends the held calls after the last.
func (t *taskSet) started() {
	t.starting--
	if t.starting == 0 && t.life.Steady() {
		t.env.Calls.ReleaseCalls(t.handle)
	}
}

// finish records that a worker has published the final checkpoint, and reports whether all have.
func (t *taskSet) finish(from string, stats *wire.Stats) bool {
	if len(t.finished) == 0 {
		t.result = nil
	}
	if !t.finished[from] {
		t.result = addStats(t.result, stats)
		if stats != nil && stats.Load != nil {
			for _, task := range stats.Load.Tasks {
				t.finalLoad = append(t.finalLoad, wire.TaskLoad{Edges: task.Edges})
			}
		}
	}
	t.finished[from] = true
	return len(t.finished) >= len(t.workers)
}

// addStats returns r plus the totals of one TaskManager. Either may be nil.
func addStats(r *eventlog.Result, s *wire.Stats) *eventlog.Result {
	sum := eventlog.Result{}
	if r != nil {
		sum = *r
	}
	if s != nil {
		sum.In, sum.Out, sum.Invocations, sum.Fuel = sum.In+s.In, sum.Out+s.Out, sum.Invocations+s.Invocations, sum.Fuel+s.Fuel
		sum.DeadLetters, sum.Keys, sum.StateBytes = sum.DeadLetters+s.DeadLetters, sum.Keys+s.Keys, sum.StateBytes+s.StateBytes
	}
	return &sum
}

func (t *taskSet) halt() {
	clear(t.answered)
	t.broadcast(&wire.Halt{Attempt: t.store.Attempt()})
}

// responded records a worker's response, and reports whether all have responded.
func (t *taskSet) responded(from string) bool {
	t.answered[from] = true
	return t.allResponded()
}

func (t *taskSet) allResponded() bool {
	for worker := range t.workers {
		if !t.answered[worker] {
			return false
		}
	}
	return true
}

// uses reports whether the job has tasks in a TaskManager, including starting and halting ones.
func (t *taskSet) uses(taskManager string) bool {
	_, works := t.workers[taskManager]
	return works && (t.life.HasTasks() || t.life.Phase() == lifecycle.Halting)
}

func (t *taskSet) broadcast(m wire.Message) {
	for w := range t.workers {
		t.env.Endpoint.Send(w, m)
	}
}
