package master

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// advance takes the step that the rollout asks for.
func (j *master) advance(ctx context.Context, step rolloutStep) error {
	if step == stepActivate || step == stepSwap || step == stepReplace {
		if err := j.activate(ctx, j.rollout.change.next); err != nil {
			j.rollout.finish(api.DeployedView{}, err)
			return ifOvertaken(err)
		}
	}
	switch step {
	case stepSwap:
		return j.step(ctx, coordinator.Asked{Request: coordinator.Request{Version: j.store.Record().Current}})
	case stepReplace, stepRestart:
		return j.fire(ctx, lifecycle.Restart)
	}
	return nil
}

// activate durably makes a version the current one.
func (j *master) activate(ctx context.Context, next *registry.Version) error {
	before, failed := *j.store.Record(), ""
	if j.life.State() == lifecycle.Failed {
		failed = j.status.lastError
	}
	r := before
	kind, detail := deployment(&r, next)
	restore := j.rollout.change.restore
	if restore != nil {
		kind, detail = eventlog.RolledBack, fmt.Sprintf("%s, with the state of checkpoint %d", detail, restore.Checkpoint)
		r.Restoring = new(*restore)
		r.Restoring.ID = r.Sequence + 1
	}
	by := j.rollout.change.request.Principal()
	if by != "" {
		detail += ", by " + by
	}
	r.Activate(next)
	r.Attribute(&before, by)
	r.AddReceipt(j.rollout.change.request, j.rollout.change.view(0, !j.rollout.change.swap))
	r.PlanReleases(before.Reservations(j.env.Reserver), r.Reservations(j.env.Reserver))
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	if restore != nil {
		restore.ID = r.Restoring.ID
	}
	j.rollout.change.before, j.rollout.change.failed = before, failed
	j.events.note(kind, detail)
	j.restarts = lifecycle.RestartStrategy{Policy: j.store.Version().Job.Restart}
	return nil
}

// deployment returns the event that describes the activation of next.
func deployment(r *registry.Record, next *registry.Version) (kind, detail string) {
	before := r.Version(r.Current)
	detail = fmt.Sprintf("version %d replaces %d", next.Number, before.Number)
	if r.Version(next.Number) != nil {
		return eventlog.RolledBack, detail
	}
	if next.Job.Parallelism == before.Job.Parallelism {
		return eventlog.Deployed, detail
	}
	detail += fmt.Sprintf(", parallelism %d instead of %d", next.Job.Parallelism, before.Job.Parallelism)
	job := next.Job
	job.Parallelism = before.Job.Parallelism
	if jobspec.Equal(&job, &before.Job) {
		return eventlog.Scaled, detail
	}
	return eventlog.Deployed, detail
}

// resume starts a stopped or failed job.
func (j *master) resume(ctx context.Context) error {
	if j.store.Record().Unconfirmed != nil { // a redrive reopens a finished job too
		return j.gate.refusal(lifecycle.OpResume)
	}
	release, err := j.env.Quotas.Reserve(j.name, quotas.UsageOf(&j.store.Version().Job, true))
	if err != nil {
		return err
	}
	defer release()
	r := *j.store.Record()
	r.Desired, r.Refused, r.Diverting, r.Discard = lifecycle.WantRunning, nil, j.store.Diverting(), false
	r.Exhausted, r.Sleep, r.Outgrown = false, nil, ""
	r.Resumption, r.Owner.Restored = nil, ""
	r.Reinstate()
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.handle.stopped.Store(nil)
	j.events.note(eventlog.Resumed, "requested by a user")
	j.restarts = lifecycle.RestartStrategy{Policy: j.store.Version().Job.Restart}
	failed := j.life.State() == lifecycle.Failed
	if err = j.fire(ctx, lifecycle.Resume); err != nil && failed {
		j.status.lastError = err.Error()
	}
	return j.status.recorded(err)
}

// endings maps a desired state to the kind of the event that announces it.
var endings = map[lifecycle.Desired]string{lifecycle.WantFinished: "stopping", lifecycle.WantSuspended: "pausing", lifecycle.WantCanceled: "canceling"}

// end stops, pauses or cancels the job, at a user's request or because its input is exhausted.
func (j *master) end(ctx context.Context, to lifecycle.Desired, exhausted bool) error {
	r, why := *j.store.Record(), "requested by a user"
	r.Desired = to
	if exhausted {
		r.Exhausted, why = true, "all ingresses have reached their end, and no messages are pending"
	} else {
		r.Stops++
	}
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.events.note(endings[to], why)
	j.rollout.stop()
	return j.status.recorded(j.fire(ctx, lifecycle.Stop))
}

// finishIdle stops a job whose bounded ingresses are exhausted. It works like a user's stop, so
// that it survives a crash and the final checkpoint includes any calls that arrived meanwhile.
func (j *master) finishIdle(ctx context.Context) error {
	if j.finish.holders > 0 {
		return nil
	}
	if !j.life.Steady() || j.store.Record().Desired != lifecycle.WantRunning {
		return nil // already ending; a new attempt detects the end again
	}
	return j.end(ctx, lifecycle.WantFinished, true)
}

// checkDeletable rejects the deletion of a job with pending output, which would be lost silently.
// Unreadable output cannot be published anyway.
func (j *master) checkDeletable(ctx context.Context) error {
	if j.store.Manifest() == nil || j.store.Record().Discard {
		return nil
	}
	owed, err := j.store.PendingOutput(ctx)
	if unreadable(err) {
		err = nil
	}
	if err != nil || len(owed) == 0 {
		return err
	}
	return status.Error(status.Conflict, "job-owes-output", "the job has unpublished output", fmt.Sprintf(
		"job %s is %s, and its last checkpoint holds output that may be unpublished: %s; nothing was deleted\n"+
			"weir resume %s and weir stop %s publish it; weir cancel %s --discard-output drops it",
		j.name, j.life.State(), strings.Join(owed, ", "), j.name, j.name, j.name))
}

// discard writes the job's tombstone and removes its files. It appends a manifest first: a replaced
// leader fails at that write, and so cannot delete its successor's job.
func (j *master) discard(ctx context.Context) error {
	if j.store.Manifest() != nil {
		if err := j.append(ctx, manifests.Repeat(j.store.Manifest(), time.Now()), lifecycle.DeleteFailed); err != nil {
			return err
		}
	}
	r := *j.store.Record()
	r.Deleted, r.DeletedAt, r.Redis = true, time.Now(), j.redisMarks()
	r.PlanReleases(r.Reservations(j.env.Reserver), nil)
	if err := j.save(ctx, &r); err != nil {
		if j.store.DeleteInDoubt() {
			return fmt.Errorf("%w; the job may have been deleted anyway: check weir jobs in a few seconds", err)
		}
		return err
	}
	j.removeDeleted(ctx)
	return nil
}

// removeDeleted removes a job whose tombstone is durable.
func (j *master) removeDeleted(ctx context.Context) {
	j.notify(ctx, lifecycle.Deleted)
	j.regrouper.close()
	j.handle.History.Close(ctx)
	j.env.Deaths.Set(j.name, nil)
	j.env.Jobs.Remove(j.handle)
	j.env.Quotas.Forget(j.name)
	for place := range j.tasks.everUsed {
		j.env.Endpoint.Send(place, &wire.Forget{Job: j.store.Record().UID})
	}
	j.env.Reaper.Remove(ctx, j.store.Record())
}
