package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// retryDelay is the pause after a refusal of slots, or of a write.
const retryDelay = 5 * time.Second

// master runs one job. It turns messages and commands into lifecycle and coordinator events,
// performs the resulting actions through its components, and makes every write to the record and
// the log.
//
// One goroutine owns the master and its components. A component refers only to those listed before
// it, and to the master only as a driver.
type master struct {
	env    *environment
	handle *jobHandle
	name   string
	log    *slog.Logger
	inbox  *wire.Inbox[func(context.Context) error]

	life     *lifecycle.Machine
	restarts lifecycle.RestartStrategy
	alarm    *alarm
	store    *jobStore
	tasks    *taskSet
	events   *recorder
	epochs   *checkpointer
	rollout  *rollout
	saver    *saver
	outages  *outageTracker
	status   *jobStatus
	sleeper  *sleeper
	upstream *upstreamGate
	finish   finishHold
	takeover *takeover // nil unless one is in progress
}

// newMaster assembles a job. inherited reports whether a previous leader may have left tasks
// running.
func newMaster(env *environment, r *registry.Record, inherited bool) *master {
	h := newHandle(env, r)
	life, alarm, store := lifecycle.New(inherited), newAlarm(), newStore(h, r)
	tasks := &taskSet{env: env, store: store, life: life, everUsed: map[string]bool{}}
	events := &recorder{handle: h, store: store, life: life, tasks: tasks, deleted: map[string]uint64{}}
	epochs := &checkpointer{
		env: env, handle: h, store: store, tasks: tasks,
	}
	outages := &outageTracker{handle: h, store: store, events: events, current: map[clusterPath]*outage{}}
	h.master = &master{
		env: env, handle: h, name: h.name, log: h.log, inbox: h.inbox,
		life: life, alarm: alarm, store: store, tasks: tasks, events: events, epochs: epochs, outages: outages,
		rollout: &rollout{
			env: env, handle: h, store: store, life: life, tasks: tasks, events: events, alarm: alarm,
			starts: &epochs.starts, nextQuery: rand.Uint64(),
		},
		saver:  &saver{env: env, handle: h, store: store, life: life, epochs: epochs, events: events},
		status: &jobStatus{handle: h, store: store, life: life, tasks: tasks, epochs: epochs, events: events, outages: outages},
	}
	j := h.master
	j.sleeper = &sleeper{handle: h, store: store, life: life, events: events, status: j.status, rollout: j.rollout, saver: j.saver, driver: j}
	j.upstream = &upstreamGate{handle: h, store: store, life: life, events: events, status: j.status, rollout: j.rollout, driver: j}
	h.holds.Store(r.Sleep != nil) // until the log has been read
	return j
}

// run serves the job until ctx ends or the job is drained or deleted. Errors fail the job, not the
// process.
func (j *master) run(ctx context.Context) error {
	defer j.alarm.timer.Stop()
	defer close(j.handle.over)
	defer j.handle.lookups.Close()
	defer j.sleeper.close()
	defer func() { j.handle.attemptEnded(j.store.attempt) }()
	defer j.saver.close()
	j.handle.history.Persist(ctx, j.env.background)
	j.endTurn(ctx, j.open(ctx))
	for !j.life.Done() {
		select {
		case <-ctx.Done():
			return nil
		case <-j.alarm.timer.C:
			j.endTurn(ctx, j.tick(ctx))
		case <-j.inbox.Ready():
			if ctx.Err() != nil { // select picks at random, and a stopped JobManager must do nothing
				return nil
			}
			for _, do := range j.inbox.Take(nil) {
				if j.endTurn(ctx, do(ctx)); j.life.Done() { // reply fails the remaining requests
					break
				}
			}
		}
		j.saver.advance(ctx)
		if j.env.instruments != nil {
			j.handle.metrics.Update(j.status.standing())
		}
	}
	return nil
}

// endTurn follows each unit of work. An error ends the term, except during a shutdown, when the
// tasks are left running for the next leader.
func (j *master) endTurn(ctx context.Context, err error) {
	if err == nil {
		err = j.advance(ctx, j.rollout.advanceWarmUp())
	}
	if err != nil && ctx.Err() == nil {
		j.broken(ctx, err)
	}
	j.tasks.releaseSlots()
	j.events.flush(ctx, j.status.waitingFor)
	j.handle.rests.Store(j.status.stoppedProblem())
	j.sleeper.endTurn(ctx)
	j.upstream.endTurn()
}

func (j *master) tick(ctx context.Context) error {
	j.alarm.reset()
	if j.store.recordInDoubt && (j.life.Phase() != lifecycle.Waiting || j.store.deleteInDoubt) { // no manifest may follow to make the claim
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
		if !j.alarm.delayElapsed() {
			return nil
		}
		return j.fire(ctx, lifecycle.DelayElapsed)
	}
	return j.step(ctx, coordinator.Ticked{})
}

// open reads the log and lets the lifecycle decide how to continue.
func (j *master) open(ctx context.Context) error {
	j.restarts.Policy = j.store.version().Job.Restart // first, because it also governs retries of this read
	if err := j.store.loadError; err != nil {
		j.store.loadError = nil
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
	if err := j.store.load(ctx); err != nil {
		return err
	}
	j.rollout.found(j.store.manifest)
	return nil
}

// reread starts a term for a stopped job whose last term ended in doubt. A corrupt log stays
// unread.
func (j *master) reread(ctx context.Context) error {
	if j.store.manifest != nil {
		return nil
	}
	if err := j.read(ctx); !unreadable(err) {
		return err
	}
	return nil
}

// save makes r the job's record.
func (j *master) save(ctx context.Context, r *registry.Record) error {
	if j.store.recordInDoubt { // a new leader may have acted on that record, so do not override it
		if err := j.env.leader.Check(ctx); err != nil {
			return err
		}
	}
	err := j.store.writeRecord(ctx, r)
	if j.store.recordInDoubt { // the caller sees a failure, so tick must overwrite the record
		j.alarm.wakeBy(time.Now().Add(retryDelay))
	}
	return j.checkWrite(ctx, err)
}

// claim writes the record again, unless this term wrote the newest one. See jobStore.
func (j *master) claim(ctx context.Context) error {
	if j.store.claimed {
		return nil
	}
	r := *j.store.record
	err := j.save(ctx, &r)
	if errors.Is(err, checkpoint.ErrExists) {
		return fmt.Errorf("another JobManager owns job %s; to run it here, stop that JobManager and restart this one: %w", j.name, err)
	}
	return err
}

// alive resolves a deletion that is in doubt, for commands that write no record themselves.
func (j *master) alive(ctx context.Context) error {
	if !j.store.deleteInDoubt {
		return nil
	}
	return j.claim(ctx)
}

// append writes the next manifest. If that fails, the log is in doubt and onFailure is reported.
func (j *master) append(ctx context.Context, next *checkpoint.Manifest, onFailure lifecycle.Event) error {
	j.handle.writing.Store(&manifestWrite{since: time.Now(), job: j.status.summary()})
	defer j.handle.writing.Store(nil)
	if err := j.claim(ctx); err != nil {
		return err
	}
	err := j.store.writeManifest(ctx, next)
	if err != nil {
		j.rollout.change.doubt(j.store.record, next)
		j.notify(ctx, onFailure)
	}
	return j.checkWrite(ctx, err)
}

// checkWrite returns the error to report for a write, and ends the master if the job was deleted.
func (j *master) checkWrite(ctx context.Context, err error) error {
	switch err = j.store.resolveConflict(ctx, err); {
	case errors.Is(err, errDeleted):
		j.removeDeleted(ctx)
		j.rollout.finish(DeployedView{}, status.UnknownJob(j.name))
	case errors.Is(err, errDeletedElsewhere):
		j.abandon()
		j.notify(ctx, lifecycle.Deleted)
		j.env.jobs.forget(j.handle)
		j.env.quotas.Forget(j.name)
	default:
		return err
	}
	return status.UnknownJob(j.name)
}
