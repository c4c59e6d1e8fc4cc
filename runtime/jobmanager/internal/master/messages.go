package master

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// receive handles a message about the current attempt from a TaskManager or the ResourceManager.
func (j *master) receive(ctx context.Context, from string, message wire.Message) error {
	switch m := message.(type) {
	case *wire.CallsDrained:
		delete(j.epochs.drain.waiting, from)
	case *wire.Want:
		return j.wanted(ctx, m)
	case *wire.Acknowledge:
		j.events.topicsDeleted(m.DeletedTopics)
		return j.step(ctx, coordinator.Acked{Worker: from, Ack: m})
	case *wire.Aligned:
		j.epochs.align(ctx, j.epochs.aligner.Report(time.Now(), from, m))
	case *wire.Dropped:
		j.events.dropped(m)
	case *wire.Published:
		return j.published(ctx, m)
	case *wire.Folded:
		return j.compacted(ctx, m)
	case *wire.Running:
		return j.reported(ctx, from, m)
	case *wire.Adopted:
		return j.adopted(ctx, from, m)
	case *wire.Grant:
		j.granted(ctx, m.Places)
	case *wire.Refuse:
		return j.refused(ctx, m.Reason)
	case *wire.Deployed:
		if j.life.Phase() == lifecycle.Deploying && j.tasks.deployed(from, m) {
			j.store.ClearRefusal()
			return j.fire(ctx, lifecycle.TasksRestored)
		}
	case *wire.Started:
		j.tasks.started()
	case *wire.Rebalance:
		return j.rebalance(ctx, m)
	case *wire.Yield:
		j.yield(ctx)
	case *wire.Unfit:
		j.unfit(m)
	case *wire.Prepared:
		return j.advance(ctx, j.rollout.prepared(from, m.ID, j.rollout.loadError(m)))
	case *wire.Reserved:
		return j.advance(ctx, j.rollout.reserved(from, m))
	case *wire.Spares:
		j.spares.place(m)
	case *wire.Warmed:
		j.rollout.warmed(from, m)
	case *wire.Waiting:
		if m.Cluster != "" {
			j.outage(destinationPath{from, m.Cluster}, m.For)
		} else {
			j.waits(m)
		}
	case *wire.Failed:
		m.TaskManager = from
		j.failed(ctx, m, lifecycle.TaskFailed)
	case *wire.Finished:
		if j.life.Phase() == lifecycle.Active && j.life.Finishing() && j.tasks.finish(from, m.Stats) {
			j.events.finishedCleanly = true
			j.store.MarkSettled()
			return j.fire(ctx, lifecycle.FinalPublished)
		}
	case *wire.Halted:
		return j.halted(ctx, from, m)
	default:
		return fmt.Errorf("unexpected %T from %s", message, from)
	}
	return nil
}

func (j *master) wanted(ctx context.Context, m *wire.Want) error {
	now := m.Now || m.Urgent && j.epochs.drain.waiting != nil // a drain does not wait for the interval
	return j.step(ctx, coordinator.Wanted{Urgent: m.Urgent, Lone: m.Lone, Deferrable: m.Deferrable, Awaited: m.Awaited, Now: now, Full: m.Full})
}

func (j *master) wantEpoch(ctx context.Context) error { return j.step(ctx, coordinator.Wanted{}) }
func (j *master) rebalance(ctx context.Context, m *wire.Rebalance) error {
	if !m.Evade {
		return j.advance(ctx, j.rollout.move(m.Why))
	}
	return j.evacuate(ctx)
}

func (j *master) compacted(ctx context.Context, m *wire.Folded) error {
	j.epochs.compactor.Compacted(m, j.log)
	if j.epochs.coordinator != nil && j.epochs.compactor.Frees() {
		j.epochs.sweeper.Flush()
		j.epochs.foldFrom = j.store.Manifest().Number + manifests.FlushEpochs
		j.inbox.Put(j.wantEpoch)
	}
	if j.epochs.gap > 0 {
		return j.step(ctx, j.epochs.throttle())
	}
	return nil
}

func (j *master) published(ctx context.Context, m *wire.Published) error {
	if j.takeover != nil {
		j.takeover.publish(m.Lane, m.Number)
	}
	j.epochs.measurePublish(ctx, m)
	err := j.step(ctx, coordinator.Published{Lane: m.Lane, Number: m.Number})
	failpoint.Hit("acknowledged")
	j.notify(ctx, lifecycle.OutputPublished)
	return err
}

// step passes an event to the coordinator, if tasks are running, and performs its actions.
func (j *master) step(ctx context.Context, e coordinator.Event) error {
	c := j.epochs
	if c.coordinator == nil {
		return nil
	}
	j.epochs.stepAlignment(ctx, e)
	actions := c.coordinator.Step(time.Now(), e)
	for i := 0; i < len(actions) && c.coordinator != nil; i++ {
		switch a := actions[i].(type) {
		case coordinator.Trigger:
			j.epochs.beginCheckpoint(ctx, a)
			j.alarm.wakeBy(time.Now().Add(coordinator.EpochTimeout))
		case coordinator.Commit:
			more, err := j.commit(ctx, a.Epoch)
			if err != nil {
				return err
			}
			actions = append(actions, more...)
		case coordinator.Complete:
			c.complete(a)
		case coordinator.Abort:
			j.events.note(eventlog.CheckpointFailed, a.Reason)
			c.abort(a)
		case coordinator.Settle:
			if err := j.append(ctx, manifests.Settled(j.store.Manifest(), time.Now()), lifecycle.WriteFailed); err != nil {
				return err
			}
			actions = append(actions, c.coordinator.Step(time.Now(), coordinator.Settled{})...)
		case coordinator.GiveUp:
			j.failed(ctx, &wire.Failed{Attempt: j.store.Attempt(), Error: "checkpointing failed: " + a.Reason}, lifecycle.TaskFailed)
		case coordinator.Wake:
			j.alarm.wakeBy(a.At)
		}
	}
	return nil
}

// commit writes an epoch's manifest, which is the commit point, and returns the coordinator's next
// actions.
func (j *master) commit(ctx context.Context, e *coordinator.Epoch) ([]coordinator.Action, error) {
	previous := j.store.Manifest().LastEpoch()
	started, eventTime := time.Now(), j.store.Manifest().EventTime
	next := j.epochs.compactor.Next(j.store.Manifest(), e, started)
	counted := j.paused.before(e)
	job := &cmp.Or(j.store.Record().Version(counted.Version), j.store.Version()).Job // whose tasks wrote e
	j.overdue.check(e, job)
	facts.Commit(counted, next, e, job)
	if err := j.input.settleInput(ctx, next, e, job); err != nil {
		return nil, err
	}
	if err := j.append(ctx, next, lifecycle.WriteFailed); err != nil {
		return nil, err
	}
	failpoint.Hit("manifest-written")
	j.spares.standbys.Committed(time.Now(), previous, j.store.Manifest(), j.tasks.placeOf, e.Acks)
	actions := j.epochs.commit(ctx, e, started)
	j.notify(ctx, lifecycle.CheckpointCommitted)
	j.rollout.committed()
	stayAwakeForTimers(e, eventTime, j.store.Manifest().EventTime)
	j.sleeper.committed(e)
	j.epochs.unquiesced = !e.Request.Quiesce
	if e.Request.Quiesce {
		j.captures.quiesced(j)
	}
	if e.Request.Savepoint {
		j.saver.useLatest()
	}
	j.finish.attempt, j.finish.idle = j.store.Attempt(), e.Idle()
	if e.Idle() {
		j.inbox.Put(j.finishIdle) // after this commit's output is released
	}
	j.epochs.maintain(ctx, j.rollout.warming != nil)
	if j.epochs.sweeper.Flushing() {
		j.inbox.Put(j.wantEpoch)
	}
	return actions, j.input.mergeInput(ctx)
}

// startsIdle reports whether the attempt only continues what ran before this JobManager started. Most
// such jobs have no work, so their tasks need no code yet.
func (j *master) startsIdle() bool {
	job := &j.store.Version().Job
	return j.tasks.restored == nil && j.status.lastError == "" && j.rollout.change == nil && j.continues && job.Standby == 0
}

// granted deploys the tasks to their slots.
func (j *master) granted(ctx context.Context, places []wire.Place) {
	if j.life.Phase() != lifecycle.Requesting {
		return
	}
	j.tasks.place(places)
	away, warm := j.tasks.disconnected(), j.rollout.endWarmUp(j.tasks.workers)
	j.events.stopWaiting()
	j.rollout.moveBy = time.Time{}
	j.notify(ctx, lifecycle.SlotsGranted)
	j.events.note(eventlog.Starting, fmt.Sprintf("from checkpoint %d, with parallelism %d", j.store.Manifest().Number, len(places)))
	j.tasks.deploy(j.store.TakeOrphans(), warm, j.startsIdle())
	for _, name := range away {
		j.inbox.Put(func(ctx context.Context) error { return j.lost(ctx, name) })
	}
}

// Shortage returns the ResourceManager's reason for a refusal as what the job waits for.
func Shortage(reason string) string {
	if strings.HasPrefix(reason, wire.MemoryShortage) {
		return reason
	}
	return "slots: " + reason
}

// noRoom returns the API error for that reason.
func noRoom(reason string) error {
	if detail, ok := strings.CutPrefix(reason, wire.MemoryShortage); ok {
		return status.Error(status.Exhausted, "no-slots", "not enough memory", detail)
	}
	return status.Error(status.Exhausted, "no-slots", "not enough slots", reason)
}

func (j *master) refused(ctx context.Context, reason string) error {
	if j.life.Phase() != lifecycle.Requesting { // a late response
		return nil
	}
	j.events.startWaiting(Shortage(reason))
	j.log.Warn("no slots", "err", reason)
	if j.rollout.change != nil {
		j.rollout.change.failure = noRoom(reason)
	}
	return j.fire(ctx, lifecycle.SlotsRefused)
}

// waits records what keeps the tasks from starting, and returns it to the caller of a deployment.
func (j *master) waits(w *wire.Waiting) {
	if j.life.Phase() != lifecycle.Requesting && j.life.Phase() != lifecycle.Deploying { // a late message
		return
	}
	j.events.startWaiting(w.For)
	j.log.Warn("job is waiting", "for", w.For)
	if change := j.rollout.change; change.begun(j.store.Record()) && !change.swap {
		view := change.view(j.store.Manifest().Number, true)
		view.Waiting = w.For
		j.rollout.finish(view, nil)
	}
}

func (j *master) halted(ctx context.Context, from string, h *wire.Halted) error {
	if j.takeover.collecting() {
		return j.fire(ctx, lifecycle.TakeoverFailed)
	}
	if !j.tasks.uses(from) {
		return nil
	}
	if j.life.HasTasks() {
		cause := "taskmanager " + from + " stopped its tasks at the request of another JobManager"
		j.failed(ctx, &wire.Failed{Attempt: j.store.Attempt(), TaskManager: from, Error: cause}, lifecycle.TaskFailed)
	}
	if j.tasks.answered[from] {
		return nil
	}
	if !h.Sent {
		j.store.MarkUnsent()
	}
	if !j.tasks.responded(from) {
		return nil
	}
	return j.fire(ctx, lifecycle.TasksHalted)
}

func (j *master) resourcesLost() {
	if j.life.Phase() == lifecycle.Requesting {
		j.waits(&wire.Waiting{Attempt: j.store.Attempt(), For: "slots: " + resourcesUnreachable})
	}
	j.rollout.resourcesLost()
}
