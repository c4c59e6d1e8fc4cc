package master

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// retryDelay is the pause after a refusal of slots, or of a write.
const retryDelay = 5 * time.Second

// core is what the master shares with all its components.
type core struct {
	env    *Factory
	handle *Handle
	store  *jobstore.Store
	life   *lifecycle.Machine
	alarm  *alarm
	pinned pins
	gate   *gate
	driver driver
}

// driver is the part of the master that components use to write, and to start and end attempts.
type driver interface {
	fire(context.Context, lifecycle.Event) error
	step(context.Context, coordinator.Event) error
	save(context.Context, *registry.Record) error
	alive(context.Context) error
	append(context.Context, *checkpoint.Manifest, lifecycle.Event) error
	reread(context.Context) error
	openWorkspace(context.Context) (_ *rewrite.Files, release func(), _ error)
}

// master runs one job. It turns messages and commands into lifecycle and coordinator events,
// performs the resulting actions through its components, and makes every write to the record and
// the log.
//
// One goroutine owns the master and its components. A component refers only to those listed before
// it, and to the master only as a driver.
type master struct {
	*core
	name  string
	log   *slog.Logger
	inbox *wire.Inbox[func(context.Context) error]

	loadError error  // the record needed repair, so the job must not start by itself
	outgrown  string // the error of the attempt, if it failed for memory
	continues bool   // the log that was read last has checkpoints of the current version

	restarts lifecycle.RestartStrategy
	excused  outageRestarts
	tasks    *taskSet
	events   *recorder
	epochs   *checkpointer
	spares   *spares
	paused   *pausedRuns
	rollout  *rollout
	saver    *saver
	captures captures
	outages  outages
	overdue  overdueTimers
	status   *jobStatus
	sleeper  *sleeper
	yielder  *yielder
	ticket   startTicket
	upstream *upstreamGate
	finish   finishHold
	takeover *takeover // nil unless one is in progress

	keeper      *keeper
	pointFolder *pointFolder
	input       *inputMerger
	rewriter    *rewriter
	regrouper   regrouper
	evacuation  evacuation
}

// run serves the job until ctx ends or the job is drained or deleted. Errors fail the job, not the
// process.
func (j *master) run(ctx context.Context) error {
	ctx = j.handle.Metrics.Storage.Watch.Attach(ctx)
	defer j.alarm.timer.Stop()
	defer close(j.handle.exited)
	defer j.handle.Metrics.Close()
	defer j.handle.Lookups.Close()
	defer j.sleeper.close()
	defer j.status.reservations.visitor.stop()
	defer j.status.redis.visitor.stop()
	defer func() { j.handle.attemptEnded(j.store.Attempt()) }()
	defer j.saver.close()
	defer j.regrouper.close()
	j.awaitStart(ctx)
	j.handle.History.Persist(ctx, j.env.Background)
	j.endTurn(ctx, j.open(ctx))
	for !j.life.Done() {
		if j.env.Instruments != nil {
			j.handle.Metrics.Update(j.status.standing())
		}
		fired := false
		select {
		case <-ctx.Done():
		case <-j.alarm.timer.C:
			fired = true
		case <-j.inbox.Ready():
		}
		// A select picks at random, so the order is fixed here: a stopped JobManager must do nothing,
		// and a simulated run must replay.
		if ctx.Err() != nil {
			return nil
		}
		if fired || j.alarm.fired() {
			j.endTurn(ctx, j.tick(ctx))
		}
		for _, do := range j.inbox.Take(nil) {
			if j.life.Done() { // reply fails the remaining requests
				break
			}
			j.endTurn(ctx, do(ctx))
		}
		j.saver.advance(ctx)
	}
	j.recordShutdown(ctx)
	return nil
}

// endTurn follows each unit of work. An error ends the term, except during a shutdown, when the
// tasks are left running for the next leader.
func (j *master) endTurn(ctx context.Context, err error) {
	if err == nil {
		err = j.advance(ctx, j.rollout.advanceWarmUp())
	}
	if err == nil {
		err = j.advanceDrain(ctx)
	}
	if err == nil {
		err = j.rewriter.advanceRewrites(ctx)
	}
	if err == nil {
		err = j.keeper.advancePoints(ctx)
	}
	if err == nil {
		err = j.tidy(ctx)
	}
	if err != nil && ctx.Err() == nil {
		j.broken(ctx, err)
	}
	j.tasks.releaseSlots()
	j.spares.endTurn()
	j.epochs.stored.count(ctx)
	if err = j.pointFolder.advanceFolds(ctx); err == nil {
		err = j.giveWay(ctx)
	}
	if err != nil && ctx.Err() == nil {
		j.broken(ctx, err)
	}
	j.paused.endTurn(ctx)
	j.status.oldLetters.endTurn(ctx, j.handle, j.store, j.life.State())
	j.events.flush(ctx)
	j.handle.stopped.Store(j.status.stoppedProblem())
	j.status.publishWaitReason()
	j.sleeper.endTurn(ctx)
	j.yielder.endTurn()
	j.ticket.endTurn(j.life.State())
	j.status.reservations.endTurn(ctx, j.handle, j.store.Record(), j.life.State(), j.rollout.change != nil)
	j.status.redis.endTurn(ctx, j.core, j.rollout.change != nil)
	j.upstream.endTurn()
}

func (j *master) tick(ctx context.Context) error {
	j.alarm.reset()
	if j.store.RecordInDoubt() && (j.life.Phase() != lifecycle.Waiting || j.store.DeleteInDoubt()) { // no manifest may follow to make the claim
		err := j.claim(ctx)
		if ifOvertaken(err) != nil || j.life.Done() {
			return ifOvertaken(err)
		}
		if err != nil {
			j.log.Warn("cannot persist desired job state; retrying", "err", err)
			j.alarm.wakeBy(time.Now().Add(retryDelay))
		}
	}
	if j.life.Phase() == lifecycle.Waiting {
		if !j.alarm.reached(j.alarm.notBefore) {
			return nil
		}
		return j.delayElapsed(ctx)
	}
	return j.step(ctx, coordinator.Ticked{})
}

// open reads the log and lets the lifecycle decide how to continue.
func (j *master) open(ctx context.Context) error {
	j.restarts.Policy = j.store.Version().Job.Restart // first, because it also governs retries of this read
	if err := j.loadError; err != nil {
		j.loadError = nil
		return err
	}
	if err := j.read(ctx); err != nil {
		return err
	}
	return j.fire(ctx, lifecycle.LogRead)
}

// read starts a term.
func (j *master) read(ctx context.Context) error {
	j.rollout.endWarmUp(nil) // the prefetched state may not be an ancestor of this log
	j.handle.summary.Store(new(j.status.summary()))
	if err := j.store.Load(ctx); err != nil {
		return err
	}
	m := j.store.Manifest()
	j.continues = m.LastEpoch() > 0 && j.store.RunsCurrent(m) && j.store.Record().Desired == lifecycle.WantRunning
	j.rollout.found(m)
	return nil
}

// reread starts a term for a stopped job whose last term ended in doubt. A corrupt log stays
// unread.
func (j *master) reread(ctx context.Context) error {
	if j.store.Manifest() != nil {
		return nil
	}
	if err := j.read(ctx); !unreadable(err) {
		return err
	}
	return nil
}

// publishRecord makes the record, its functions and its quota use visible to other goroutines.
func (j *master) publishRecord() {
	j.sleeper.countQuota()
	j.handle.current.Store(new(j.store.Version().Job))
	j.handle.record.Store(new(*j.store.Record()))
	j.env.Jobs.VersionChanged(j.handle)
}

// save makes r the job's record.
func (j *master) save(ctx context.Context, r *registry.Record) error {
	j.handle.summary.Store(new(j.status.summary()))
	r.Deaths = j.deaths()
	err := j.store.Save(ctx, r)
	if j.store.RecordInDoubt() { // the caller sees a failure, so tick must overwrite the record
		j.alarm.wakeBy(time.Now().Add(retryDelay))
	}
	return j.checkWrite(ctx, err)
}

// claim writes the record again, unless this term wrote the newest one. See jobstore.Store.
func (j *master) claim(ctx context.Context) error {
	if _, ok := j.store.Claimed(); ok {
		return nil
	}
	r := *j.store.Record()
	err := j.save(ctx, &r)
	if errors.Is(err, checkpoint.ErrExists) {
		return fmt.Errorf("another JobManager owns job %s; to run it here, stop that JobManager and restart this one: %w", j.name, err)
	}
	return err
}

// alive resolves a deletion that is in doubt, for commands that write no record themselves.
func (j *master) alive(ctx context.Context) error {
	if !j.store.DeleteInDoubt() {
		return nil
	}
	return j.claim(ctx)
}

// append writes the next manifest. If that fails, the log is in doubt and onFailure is reported.
func (j *master) append(ctx context.Context, next *checkpoint.Manifest, onFailure lifecycle.Event) (err error) {
	write := &manifestWrite{since: time.Now(), job: j.status.summary()}
	j.handle.summary.Store(&write.job)
	j.handle.writing.Store(write)
	defer j.handle.writing.Store(nil)
	defer func() { j.handle.commitFailed.Store(err != nil) }()
	if err := j.claim(ctx); err != nil {
		return err
	}
	if !next.Epoch { // a purge or another leader may delete the merge's result
		j.input.forget()
	}
	j.noteVersion(next)
	facts.ListReplaced(j.store.Manifest(), next, j.store.Record().PointsThrough, j.keeper.needsPoint(next))
	if len(next.Snapshots) > 0 {
		j.handle.offered.Store(next.Snapshots[0].Number)
	}
	err = j.store.Append(ctx, next)
	if err != nil {
		j.rollout.change.doubt(j.store.Record(), next)
		j.notify(ctx, onFailure)
		return j.checkWrite(ctx, err)
	}
	j.handle.latest.Store(next)
	return nil
}

// noteVersion updates the facts of a manifest if it is the first of another program.
func (j *master) noteVersion(next *checkpoint.Manifest) {
	r, m := j.store.Record(), j.store.Manifest()
	before, after := r.Version(m.Version), r.Version(next.Version)
	if !sameProgram(before, after) {
		facts.NewVersion(next)
	} else if before == after || len(after.Withdraws) == 0 {
		return
	}
	if after == nil || next.Restored != m.Restored { // a restore brings the code of its own runs
		return
	}
	var previous *functions.Job
	if before != nil {
		previous = &before.Job
	}
	facts.NewCode(next, previous, &after.Job, after.Withdraws...)
	if len(next.Code) > 0 {
		j.paused.forget()
	}
}

// checkWrite returns the error to report for a write, and ends the master if the job was deleted.
func (j *master) checkWrite(ctx context.Context, err error) error {
	switch err = j.store.ResolveConflict(ctx, err); {
	case errors.Is(err, jobstore.ErrDeleted):
		j.removeDeleted(ctx)
		j.rollout.finish(api.DeployedView{}, status.UnknownJob(j.name))
	case errors.Is(err, jobstore.ErrDeletedElsewhere):
		j.abandon()
		j.notify(ctx, lifecycle.Deleted)
		j.env.Jobs.Remove(j.handle)
		j.env.Quotas.Forget(j.name)
	default:
		return err
	}
	return status.UnknownJob(j.name)
}

// pins is the set of manifests whose files are being read, and so must not be swept.
type pins map[*checkpoint.Manifest]bool

// alarm is a master's only timer. It fires at the earliest time that any component asked for, so a
// component that is woken early must ask again.
type alarm struct {
	timer     *time.Timer
	next      time.Time // zero if no wake-up is pending
	notBefore time.Time // end of the delay before the next attempt
}

func newAlarm() *alarm { return &alarm{timer: time.NewTimer(time.Hour)} }

// wakeBy makes the timer fire no later than at.
func (a *alarm) wakeBy(at time.Time) {
	if a.next.IsZero() || at.Before(a.next) {
		a.next = at
		a.timer.Reset(time.Until(at))
	}
}

// fired takes the timer's event, if there is one.
func (a *alarm) fired() bool {
	select {
	case <-a.timer.C:
		return true
	default:
		return false
	}
}

// reset must be called after the timer fires.
func (a *alarm) reset() { a.next = time.Time{} }

// delay starts the delay before the next attempt.
func (a *alarm) delay(d time.Duration) {
	a.notBefore = time.Now().Add(d)
	a.wakeBy(a.notBefore)
}

// reached reports whether a time has come, and otherwise sets the timer.
func (a *alarm) reached(at time.Time) bool {
	if time.Now().Before(at) {
		a.wakeBy(at)
		return false
	}
	return true
}
