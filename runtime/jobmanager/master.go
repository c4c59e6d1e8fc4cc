package jobmanager

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// slotRetry is the pause after a refusal of slots, or of a write.
const slotRetry = 5 * time.Second

// master runs one job: its attempts, its coordinator, and the changes that users ask for. Its goroutine owns all fields
// but inbox, name, owned, route, rests, latest, questions and lookups.
type master struct {
	env     *environment
	handle  *jobHandle
	name    string
	log     *slog.Logger
	inbox   *wire.Inbox[func(context.Context) error]
	record  *registry.Record
	claimed bool  // this term has written the newest record: see claim
	doubted bool  // above the newest record there may be one that says what was refused
	dying   bool  // that may be a tombstone
	lacking error // what the record lacked when it was loaded: the job does not begin by itself

	takeover *takeover // nil: there is none under way

	manifests *checkpoint.Log
	manifest  *checkpoint.Manifest // the latest entry
	sent      bool                 // no task that has ended had at-least-once output that its snapshots hold: see unsent
	term      uint64
	claimedBy uint64    // sequence of the record with which the term began to write; 0 before
	committed time.Time // of the last epoch

	life        *lifecycle.Machine
	fatal       string
	waitingFor  string
	starts      startGate
	outages     map[way]*outage // of this attempt
	lastError   string
	attempt     wire.Attempt
	slotsOf     wire.Attempt     // that has slots, or has asked for some; zero: the job has none
	workers     map[string][]int // tasks by TaskManager
	placeOf     []wire.Place     // of each task
	widest      int              // the most tasks that an attempt has started since the last epoch
	places      map[string]bool  // TaskManagers that any attempt had tasks on
	answered    map[string]bool  // who has answered the current phase
	coordinator *coordinator.Coordinator
	restarts    lifecycle.RestartStrategy
	restartsN   int
	since       time.Time // when the attempt began to run
	restored    *RestoredView
	timer       *time.Timer
	retryAt     time.Time
	notBefore   time.Time // when the next attempt may begin

	outdated      bool // the manifest may not be the latest: the log is read again when every task has ended
	settled       bool // the last attempt ended in order, all of it is published, and no other has begun
	answeredFinal map[string]bool
	change        *change        // a deployment under way
	warming       *warming       // nil: none is under way
	leftSince     time.Time      // when a TaskManager of the attempt first said that it is about to end
	refusedRecord *wire.Refused  // what suspended the job
	diverting     []wire.Refused // records that the next attempt sends to the dead-letter topic
	fold, join    *compaction    // under way, or done and not in a manifest yet
	foldAfter     time.Time      // of a fold that failed, the next
	foldPause     time.Duration  // how long that waits
	joinAfter     time.Time      // of a join that failed, the next
	sweeping      bool
	sinceSweep    int
	epochTook     []time.Duration
	saving        *saving                       // a savepoint under way
	pinned        map[*checkpoint.Manifest]bool // somebody reads all that they name
	nextQuery     uint64
	stats         *wire.Stats
	statsAt       time.Time
	rates         [2]float64
	ledger        *ledger
	trace         epochTrace
	chronicle
}

func newMaster(env *environment, r *registry.Record, inherits bool) *master {
	h := newHandle(env, r)
	j := &master{
		env: env, handle: h, name: h.name, log: h.log, inbox: h.inbox, ledger: &h.ledger, life: lifecycle.New(inherits), record: r,
		refusedRecord: r.Refused, diverting: r.Diverting, timer: time.NewTimer(time.Hour), places: map[string]bool{}, answeredFinal: map[string]bool{},
		outages: map[way]*outage{}, pinned: map[*checkpoint.Manifest]bool{}, nextQuery: rand.Uint64(), // an answer to another leader's question must find nobody
	}
	j.history, j.manifests = h.history, checkpoint.OpenLog(env.config.Storage, registry.FilesPrefix(r.UID)) // both for readers, from the start
	h.master = j
	j.lacking = r.Repair()
	j.own()
	return j
}

// run serves the job until ctx is done or the job is deleted. An error it cannot handle leaves the job failed, with the
// error shown, and the process running.
func (j *master) run(ctx context.Context) error {
	defer j.timer.Stop()
	defer close(j.handle.over)
	defer j.handle.lookups.Close()
	defer j.attemptEnded()
	defer func() {
		if j.saving != nil {
			j.saving.answer(savingDone{err: stopping("weir savepoints list shows, when it is back, what came of the savepoint")})
		}
	}()
	j.history.Persist(ctx, &j.env.background)
	j.guard(ctx, j.open(ctx))
	for !j.life.Done() {
		select {
		case <-ctx.Done():
			return nil
		case <-j.timer.C:
			j.guard(ctx, j.tick(ctx))
		case <-j.inbox.Ready():
			if ctx.Err() != nil { // both came: what a JobManager that has ended still does is not to be left to select
				return nil
			}
			for _, do := range j.inbox.Take(nil) {
				if j.guard(ctx, do(ctx)); j.life.Done() { // who asks for more is told: see reply
					break
				}
			}
		}
		if j.saving != nil {
			j.goOnSaving(ctx)
		}
		if j.env.instruments != nil {
			j.ledger.enter(j)
		}
	}
	return nil
}

// guard ends the term of this job when its coordinator can no longer know what is committed. One that fails because the process ends
// gives no orders any more: the JobManager that leads next takes the tasks over.
func (j *master) guard(ctx context.Context, err error) {
	if err == nil {
		err = j.goOnWarming(ctx)
	}
	if err != nil && ctx.Err() == nil {
		j.broken(ctx, err)
	}
	j.giveBack()
	j.tell(ctx)
	j.handle.rests.Store(j.atRest())
}

// open reads what the job left, and starts it when it is wanted to run. The first write is an entry of a term of our own, so
// that a leader that was only paused finds its number taken.
func (j *master) open(ctx context.Context) error {
	j.restarts.Policy = j.version().Job.Restart // ahead of what may fail: it says when that is tried again
	if err := j.lacking; err != nil {
		j.lacking = nil
		return err
	}
	if err := j.read(ctx); err != nil {
		return err
	}
	return j.fire(ctx, lifecycle.LogRead)
}

// read begins a term: it reads the latest manifest, or what the job begins with. Until that is known nothing can be written.
func (j *master) read(ctx context.Context) error {
	j.manifest, j.claimedBy = nil, 0
	j.cool(nil) // what was read ahead may not be in the past of this log
	j.manifests = checkpoint.OpenLog(j.env.config.Storage, registry.FilesPrefix(j.record.UID))
	latest, err := j.manifests.Latest(ctx)
	if err != nil {
		return err
	}
	j.doubtClaim(latest)
	if latest == nil && j.record.From != nil {
		latest, err = j.firstManifest(ctx)
	}
	if err != nil {
		return err
	}
	if latest == nil {
		latest = &checkpoint.Manifest{UID: j.record.UID, Job: j.record.Name, Version: j.record.Current, KeyGroups: j.version().Job.KeyGroups, Parallelism: j.version().Job.Parallelism}
	}
	j.manifest, j.sent, j.settled, j.term = latest, false, false, j.manifests.Term()+1
	j.attempt = wire.Attempt{Job: j.record.UID, Attempt: latest.Attempt}
	j.found(latest)
	return nil
}

func (j *master) version() *registry.Version { return j.record.Version(j.record.Current) }

// append writes the next manifest of a job that is this JobManager's; any error but a clean refusal ends the term.
func (j *master) appendOr(ctx context.Context, next *checkpoint.Manifest, onFailure lifecycle.Event) error {
	if err := j.claim(ctx); err != nil {
		return err
	}
	first := j.claimedBy == 0
	if first {
		j.claimedBy = j.record.Sequence
	}
	next.Term, next.Claim, next.Attempt = j.term, j.claimedBy, j.attempt.Attempt
	if len(next.Snapshots) > 0 {
		j.handle.offered.Store(next.Snapshots[0].Number)
	}
	err := j.manifests.Append(ctx, next)
	if err == nil && (first || j.manifest.Final) {
		err = j.confirmClaim(ctx)
	}
	if err != nil {
		j.change.doubt(j.record, next)
		j.notify(ctx, onFailure)
		return j.outrun(ctx, fmt.Errorf("write manifest %d, so that what is committed is unclear: %w", next.Number, err))
	}
	j.manifest = next
	j.handle.latest.Store(next)
	j.diverted()
	return nil
}

// begin starts an attempt: its number is in the log before anything of it runs. When the last term ended in doubt the log is
// read first, in a term of our own.
func (j *master) recordAttempt(ctx context.Context) error {
	j.abandon()
	if j.life.Phase() == lifecycle.Idle { // else tasks that have just ended would go from running to scheduled
		j.tellTasks("the next attempt begins")
	}
	j.attempt = wire.Attempt{Job: j.record.UID, Attempt: j.manifest.Attempt + 1}
	next := j.repeated()
	next.Version, next.Parallelism, next.Final = j.record.Current, j.version().Job.Parallelism, false
	if next.Begin(); j.version().Job.State.Kind() != functions.DiskState { // no other outlives its attempt
		next.Origins = nil
	}
	if err := j.append(ctx, next); err != nil {
		return err
	}
	j.waitingFor, j.fold, j.join = "", nil, nil
	return j.fire(ctx, lifecycle.AttemptRecorded)
}

// granted deploys the tasks to the TaskManagers that have slots for them.
func (j *master) granted(ctx context.Context, places []wire.Place) {
	if j.life.Phase() != lifecycle.Requesting {
		return
	}
	j.workers, j.placeOf, j.answered = map[string][]int{}, places, map[string]bool{}
	for task, place := range places {
		j.workers[place.Endpoint] = append(j.workers[place.Endpoint], task)
		j.places[place.Endpoint] = true
	}
	j.env.quotas.place(j.name, j.workers)
	v := j.version()
	lanes, away, warm := j.orphans(), j.away(), j.cool(j.workers)
	j.settled, j.leftSince = false, time.Time{}
	j.waitingFor = ""
	clear(j.answeredFinal)
	j.notify(ctx, lifecycle.SlotsGranted)
	j.note(eventlog.Starting, fmt.Sprintf("from checkpoint %d, with parallelism %d", j.manifest.Number, len(places)))
	for _, place := range slices.Sorted(maps.Keys(j.workers)) {
		j.env.endpoint.Send(place, &wire.Deploy{
			Attempt: j.attempt, Version: v.Version, Tasks: j.workers[place], Prefix: registry.FilesPrefix(j.record.UID), Term: j.term, Manifest: j.manifest, Orphans: lanes, Divert: j.diverting,
			Places: places, Widest: j.widest, Warm: warm,
		})
		lanes = nil
	}
	for _, name := range away {
		j.inbox.Put(func(ctx context.Context) error { return j.lost(ctx, name) })
	}
}

// away are TaskManagers that a ResourceManager in another process has named, and that have no connection with this one: nobody tells that they are lost. It is asked ahead of
// what is sent to them, as one that comes back meanwhile has not heard of it.
func (j *master) away() (names []string) {
	for name := range j.workers {
		if j.env.config.Resources != "" && !j.env.endpoint.Reaches(name) {
			names = append(names, name)
		}
	}
	return names
}

func (j *master) refused(ctx context.Context, reason string) error {
	if j.life.Phase() != lifecycle.Requesting { // what was asked for is not wanted any more
		return nil
	}
	j.waitingFor = "slots: " + reason
	j.note(eventlog.Waiting, j.waitingFor)
	j.log.Warn("no slots", "err", reason)
	if j.change != nil {
		j.change.failure = refusal(http.StatusTooManyRequests, "no-slots", "not enough slots", reason)
	}
	return j.fire(ctx, lifecycle.SlotsRefused)
}

// deployed counts answers; with the last one every task may run.
func (j *master) deployed(ctx context.Context, from string, d *wire.Deployed) error {
	if j.life.Phase() != lifecycle.Deploying {
		return nil
	}
	restored := RestoredView{Checkpoint: j.manifest.Number}
	if j.restored != nil && len(j.answered) > 0 {
		restored = *j.restored // whoever was shown that one may still read it
	}
	j.answered[from] = true
	restored.Millis = max(restored.Millis, d.Millis)
	restored.Keys += d.Keys
	restored.Messages += d.Messages
	restored.Outboxes += d.Outboxes
	j.restored = &restored
	if len(j.answered) < len(j.workers) {
		return nil
	}
	j.refusalOver()
	return j.fire(ctx, lifecycle.TasksRestored)
}

func (j *master) beginAfter(delay time.Duration) {
	j.notBefore = time.Now().Add(delay)
	j.schedule(j.notBefore)
}

// halted follows when every task has ended.
func (j *master) releaseAttempt(ctx context.Context) error {
	clear(j.outages)
	j.attemptEnded()
	j.env.quotas.place(j.name, nil)
	if j.outdated { // whatever follows: somebody may have wished for something else meanwhile
		j.manifest, j.outdated = nil, false
	}
	if err := j.outlived(ctx); err != nil {
		return err
	}
	return j.fire(ctx, lifecycle.AttemptReleased)
}

// schedule wakes the master no later than at.
func (j *master) schedule(at time.Time) {
	if j.retryAt.IsZero() || at.Before(j.retryAt) {
		j.retryAt = at
		j.timer.Reset(time.Until(at))
	}
}

func (j *master) tick(ctx context.Context) error {
	j.retryAt = time.Time{}
	if j.doubted && (j.life.Phase() != lifecycle.Waiting || j.dying) { // and maybe no manifest follows
		err := j.claim(ctx)
		if behind(err) != nil || j.life.Done() {
			return behind(err)
		}
		if err != nil {
			j.log.Warn("what is wanted of the job is not written yet", "err", err)
			j.schedule(time.Now().Add(slotRetry))
		}
	}
	if j.life.Phase() == lifecycle.Waiting {
		if time.Now().Before(j.notBefore) { // a wake of the coordinator of the attempt before
			j.schedule(j.notBefore)
			return nil
		}
		return j.fire(ctx, lifecycle.DelayElapsed)
	}
	return j.step(ctx, coordinator.Ticked{})
}

// append writes the next manifest. An error leaves the log in doubt and ends the term.
func (j *master) append(ctx context.Context, next *checkpoint.Manifest) error {
	return j.appendOr(ctx, next, lifecycle.WriteFailed)
}

// openAttempt starts routing calls to the tasks and coordinating their checkpoints.
func (j *master) openAttempt() {
	j.waitingFor, j.since = "", time.Now()
	j.handle.latest.Store(j.manifest)
	j.handle.route.Store(&route{attempt: j.attempt, places: j.placeOf, groups: j.version().Job.KeyGroups, log: j.manifests})
	j.coordinator = coordinator.New(j.version().Job.Checkpoints.Interval, j.env.config.Cores, slices.Collect(maps.Keys(j.workers)))
}
