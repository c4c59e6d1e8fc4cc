package jobmanager

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// end starts to stop, pause or cancel the job.
func (h *jobHandle) end(ctx context.Context, to lifecycle.Desired) error {
	return h.change(ctx, func(ctx context.Context, j *master) error { return j.end(ctx, to, false) })
}

// resume starts a job that is not running.
func (h *jobHandle) resume(ctx context.Context) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if !j.life.Inactive() || j.takeover != nil {
			return status.Error(status.Conflict, "job-running", "the job is already running", fmt.Sprintf("job %s is %s", j.name, j.life.State()))
		}
		return j.resume(ctx)
	})
}

// restart starts a new attempt.
func (h *jobHandle) restart(ctx context.Context) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if j.life.Phase() == lifecycle.Idle {
			return j.resume(ctx)
		}
		if j.life.Flushing() {
			return canceling()
		}
		if j.store.record.Desired != lifecycle.WantRunning {
			return status.Error(status.Conflict, "deploy-in-progress", "the job is stopping", "restart it after it has stopped; see weir jobs")
		}
		j.events.note(eventlog.Restart, "requested by a user")
		return j.fire(ctx, lifecycle.Restart)
	})
}

// delete removes a job that is not running and has no unpublished output.
func (h *jobHandle) delete(ctx context.Context) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if !j.life.Inactive() || j.life.State() == Running || j.life.State() == Sleeping || j.takeover != nil {
			return status.Error(status.Conflict, "job-running", "the job is running", fmt.Sprintf("job %s is %s; stop or cancel it first", j.store.record.Name, j.life.State()))
		}
		if j.saver.saving != nil {
			return status.Error(status.Conflict, "savepoint-in-progress", "a savepoint of the job is in progress",
				fmt.Sprintf("savepoint %s of job %s is not complete yet; delete the job after it completes", j.saver.saving.savepoint.Name, j.name))
		}
		if err := j.alive(ctx); j.life.Done() {
			return nil
		} else if err != nil {
			return err
		}
		if err := j.reread(ctx); err != nil {
			return err
		}
		if err := j.store.checkDeletable(ctx, j.life.State()); err != nil {
			return err
		}
		return j.discard(ctx)
	})
}

// divert resumes a job, and sends the record that suspended it to the dead-letter topic.
func (h *jobHandle) divert(ctx context.Context, lane string) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if j.store.refusedRecord == nil || j.store.refusedRecord.Lane != lane || j.life.State() != Suspended {
			return status.Error(status.Conflict, "nothing-refused", "the lane has no rejected record",
				fmt.Sprintf("job %s is %s and lane %s has no rejected record; see weir outbox list", j.name, j.life.State(), lane))
		}
		before := j.store.diverting
		j.store.diverting = append(j.store.diverting, *j.store.refusedRecord) // an outbox may have several: all go at once
		err := j.resume(ctx)
		if status.Is(err, "quota-exceeded") {
			j.store.diverting = before
		}
		return err
	})
}

// cancelDiscarding starts to cancel the job without publishing its output.
func (h *jobHandle) cancelDiscarding(ctx context.Context) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		r := *j.store.record
		r.Desired, r.Discard = lifecycle.WantCanceled, true
		if err := j.save(ctx, &r); err != nil {
			return err
		}
		j.events.note(endings[lifecycle.WantCanceled], "requested by a user; unpublished output is discarded")
		j.rollout.finish(DeployedView{}, status.Error(status.Conflict, "deploy-in-progress", "the job is stopping", "deploy again after it has stopped"))
		return j.fire(ctx, lifecycle.Discard)
	})
}

// drain takes a final checkpoint and ends the master, without changing the job's desired state.
func (h *jobHandle) drain() {
	h.post(func(ctx context.Context, j *master) error { return j.fire(ctx, lifecycle.Drain) })
}

// logHoldup logs what a draining job is waiting for, unless its master has exited.
func (h *jobHandle) logHoldup(limit time.Duration) {
	h.post(func(_ context.Context, j *master) error {
		j.log.Warn("job has not stopped yet", "for", j.status.waitReason(), "limit", limit)
		return nil
	})
}

// deploy rolls out a version, and returns planned with the outcome filled in. The master calls
// choose with its record, so that a plan made from an earlier record can be refused.
func (h *jobHandle) deploy(ctx context.Context, planned DeployedView, choose func(*registry.Record) (*registry.Version, error)) (DeployedView, error) {
	done := make(chan changed, 1)
	h.post(func(ctx context.Context, j *master) error {
		next, err := choose(j.store.record)
		if err != nil {
			done <- changed{err: err}
			return nil
		}
		return j.advance(ctx, j.rollout.deploy(next, planned, done))
	})
	return h.await(ctx, done)
}

// deployFirst is Deploy for a new job, which is deleted if it fails to start. start runs the master.
func (h *jobHandle) deployFirst(ctx context.Context, planned DeployedView, start func(*jobHandle)) (DeployedView, error) {
	done := make(chan changed, 1)
	h.master.rollout.change = &change{version: planned.Version, planned: planned, done: done}
	start(h)
	return h.await(ctx, done)
}

// freedState identifies the values of a dropped state.
type freedState struct {
	IDs   []uint16
	InUse error // set if the current version declares the name; IDs are then from earlier drops
}

// freeState frees the name of a state that the current version does not declare.
func (h *jobHandle) freeState(ctx context.Context, state functions.StateKey, by string) (*freedState, error) {
	freed := &freedState{}
	return freed, h.change(ctx, func(ctx context.Context, j *master) (err error) {
		freed.IDs, freed.InUse, err = freeStateName(ctx, j, state, by)
		return err
	})
}

// migrations returns the states that a function of the running version migrates to others.
func (h *jobHandle) migrations(ctx context.Context, function functions.TypeName) ([]string, error) {
	return ask(ctx, h, func(j *master) ([]string, error) {
		if err := settledVersion(j, "the previous version may still write values; migrate the state after the change completes"); err != nil {
			return nil, err
		}
		spec, err := j.handle.spec(function)
		if err != nil {
			return nil, err
		}
		if len(spec.Moves) == 0 {
			return nil, status.Error(status.Conflict, "nothing-to-migrate", "the function has no migrations", fmt.Sprintf(
				"version %d of job %s declares no state of %s with weir.Migrate; if the source does, rebuild it with the current SDK", j.store.record.Current, j.name, function))
		}
		return spec.Moves, nil
	})
}
