package jobmanager

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// fire passes an event to the lifecycle and performs its actions, up to the first that fails.
func (j *master) fire(ctx context.Context, e lifecycle.Event) error {
	for _, action := range j.life.Step(e, j.facts()) {
		if err := j.perform(ctx, action); err != nil {
			return err
		}
	}
	return nil
}

// notify is fire for an event whose actions do not touch the storage, and so cannot fail.
func (j *master) notify(ctx context.Context, e lifecycle.Event) {
	for _, action := range j.life.Step(e, j.facts()) {
		j.apply(ctx, action)
	}
}

func (j *master) facts() lifecycle.Facts {
	r, c := j.record, j.change
	f := lifecycle.Facts{
		Desired: r.Desired, Discard: r.Discard, Refused: r.Refused != nil,
		Publishing: j.coordinator != nil && j.coordinator.Publishing(),
		Unresolved: !j.starts.open(), Takeover: j.takeover != nil, Deployment: c != nil,
	}
	if m := j.manifest; m != nil {
		f.LogKnown, f.Empty, f.Final, f.Unpublished = true, m.Number == 0, m.Final, owes(m)
		f.OtherVersion, f.Attempted = m.Version != r.Current, c != nil && m.Version == c.version
	}
	return f
}

// perform carries out the actions that may touch the storage, and passes the others to apply.
func (j *master) perform(ctx context.Context, action lifecycle.Action) error {
	switch action {
	case lifecycle.ReadLog:
		return j.open(ctx)
	case lifecycle.RecordAttempt:
		return j.recordAttempt(ctx)
	case lifecycle.RecordFinal:
		last := j.repeated()
		last.Final = true
		if err := j.append(ctx, last); err != nil {
			return err
		}
		return j.fire(ctx, lifecycle.FinalRecorded)
	case lifecycle.RecordStop:
		return j.recordStop(ctx)
	case lifecycle.RecordRefusal:
		return j.recordRefusal(ctx)
	case lifecycle.CheckUnsent:
		unsent, err := j.unsent(ctx)
		if err != nil {
			return err
		}
		if len(unsent) > 0 {
			return j.fire(ctx, lifecycle.UnsentFound)
		}
		return j.fire(ctx, lifecycle.NothingUnsent)
	case lifecycle.RevertDeployment:
		return j.revertDeployment(ctx)
	case lifecycle.ReleaseAttempt:
		return j.releaseAttempt(ctx)
	case lifecycle.FirstCheckpoint:
		return j.step(ctx, coordinator.Asked{})
	case lifecycle.UrgentCheckpoint:
		return j.step(ctx, coordinator.Wanted{Urgent: true, Now: !j.starts.open()})
	case lifecycle.FinalCheckpoint:
		return j.step(ctx, coordinator.Asked{Request: coordinator.Request{Final: true}})
	case lifecycle.StopCheckpoints:
		return j.step(ctx, coordinator.Cancelled{})
	}
	j.apply(ctx, action)
	return nil
}

// apply carries out the actions that cannot fail.
func (j *master) apply(ctx context.Context, action lifecycle.Action) {
	switch action {
	case lifecycle.ForgetManifest:
		j.manifest = nil
	case lifecycle.ForgetClaim:
		j.claimed = false
	case lifecycle.RequestSlots:
		j.request()
	case lifecycle.StartTasks:
		j.widest = max(j.widest, len(j.placeOf))
		j.broadcast(&wire.Start{Attempt: j.attempt})
		j.openAttempt()
		r := j.restored
		j.coordinator.Recovered(r.Outboxes)
		j.note(eventlog.Restored, fmt.Sprintf("from checkpoint %d in %.1f ms; keys: %d, messages: %d, outboxes: %d",
			r.Checkpoint, r.Millis, r.Keys, r.Messages, r.Outboxes))
	case lifecycle.AwaitTasks:
		j.takeover = &takeover{reports: map[string]*wire.Running{}, published: map[string]uint64{}}
		j.waitingFor = "its tasks to report"
		j.note(string(Reconciling), "a JobManager has begun to lead: tasks may run on, and report to it")
		j.beginAfter(j.env.config.Reconcile)
	case lifecycle.DismissTasks:
		j.abandon()
	case lifecycle.CloseAttempt:
		j.handle.route.Store(nil)
		if j.takeover.collecting() {
			j.abandon()
		}
		j.coordinator, j.takeover = nil, nil
	case lifecycle.HaltTasks:
		j.answered, j.sent = map[string]bool{}, true
		j.broadcast(&wire.Halt{Attempt: j.attempt})
	case lifecycle.SkipHalt:
		j.workers = nil
		j.inbox.Put(func(ctx context.Context) error { return j.fire(ctx, lifecycle.TasksHalted) })
	case lifecycle.RetryLater:
		j.beginAfter(slotRetry)
	case lifecycle.ConsultStrategy:
		j.restartLater(ctx)
	case lifecycle.GiveUp:
		j.giveUp(ctx, j.fatal)
	case lifecycle.ReportRunning:
		j.lastError = ""
		j.note(string(Running), fmt.Sprintf("checkpoint %d is the first of this attempt", j.manifest.Number))
	case lifecycle.ReportDrained:
		j.note(eventlog.Drained, "its JobManager ends, and the next one goes on with it")
	default:
		panic("jobmanager: unexpected lifecycle action " + action)
	}
}
