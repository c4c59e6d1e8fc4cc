package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// verb runs a command in a job's master and returns the resulting view.
func (m *Manager) verb(ctx context.Context, name string, do func(context.Context, *master) error) (JobView, error) {
	if err := m.env.jobs.change(ctx, name, do); err != nil {
		return JobView{}, err
	}
	return m.Job(ctx, name)
}

// settlePoll is the interval at which a command checks whether its job has stopped.
const settlePoll = 10 * time.Millisecond

// rest waits until the job has stopped or is in one of the states. If ctx ends first, it returns
// the latest view.
func (m *Manager) rest(ctx context.Context, name string, states ...JobState) (JobView, error) {
	var last JobView
	for {
		view, err := m.Job(ctx, name)
		if err != nil && ctx.Err() != nil && last.Name != "" { // ctx ended during the query
			return last, nil
		}
		if err != nil || lifecycle.Stopped(view.State) || slices.Contains(states, view.State) {
			return view, err
		}
		last = view
		select {
		case <-ctx.Done():
			return view, nil
		case <-time.After(settlePoll):
		}
	}
}

// Stop takes a final checkpoint, publishes all output and stops the job.
func (m *Manager) Stop(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error {
		return j.end(ctx, lifecycle.WantFinished, false)
	}); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

// Cancel ends a job without a final checkpoint; what is committed is still published.
func (m *Manager) Cancel(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error {
		return j.end(ctx, lifecycle.WantCanceled, false)
	}); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

// Pause takes a final checkpoint, stops the tasks and releases their slots.
func (m *Manager) Pause(ctx context.Context, name string) (JobView, error) {
	if view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error {
		return j.end(ctx, lifecycle.WantSuspended, false)
	}); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

// Resume starts a job that is not running from its last checkpoint.
func (m *Manager) Resume(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(ctx context.Context, j *master) error {
		if !j.life.Inactive() || j.takeover != nil {
			return status.Error(status.Conflict, "job-running", "the job is already running", fmt.Sprintf("job %s is %s", name, j.life.State()))
		}
		return j.resume(ctx)
	})
}

// Restart starts a new attempt. A running job takes a final checkpoint first.
func (m *Manager) Restart(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(ctx context.Context, j *master) error {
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

// Delete removes a job that is not running, with its versions, state and checkpoints.
func (m *Manager) Delete(ctx context.Context, name string) error {
	return m.env.jobs.change(ctx, name, func(ctx context.Context, j *master) error {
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

// Divert moves the record that suspended a job to the dead-letter topic, in the transaction of its
// outbox, and resumes the job.
func (m *Manager) Divert(ctx context.Context, name, lane string) (LaneView, error) {
	_, err := m.verb(ctx, name, func(ctx context.Context, j *master) error {
		if j.store.refusedRecord == nil || j.store.refusedRecord.Lane != lane || j.life.State() != Suspended {
			return status.Error(status.Conflict, "nothing-refused", "the lane has no rejected record",
				fmt.Sprintf("job %s is %s and lane %s has no rejected record; see weir outbox list", name, j.life.State(), lane))
		}
		before := j.store.diverting
		j.store.diverting = append(j.store.diverting, *j.store.refusedRecord) // an outbox may have several: all go at once
		err := j.resume(ctx)
		if status.Is(err, "quota-exceeded") {
			j.store.diverting = before
		}
		return err
	})
	if err != nil {
		return LaneView{}, err
	}
	if _, err := m.rest(ctx, name, Running); err != nil {
		return LaneView{}, err
	}
	lanes, err := m.Lanes(ctx, name)
	for _, l := range lanes {
		if l.ID == lane {
			return l, err
		}
	}
	return LaneView{ID: lane}, err
}

// CancelDiscarding cancels a job and drops its unpublished output, for a broker that is permanently
// gone. The job's events and record list what was dropped.
func (m *Manager) CancelDiscarding(ctx context.Context, name string) (JobView, error) {
	view, err := m.verb(ctx, name, func(ctx context.Context, j *master) error {
		r := *j.store.record
		r.Desired, r.Discard = lifecycle.WantCanceled, true
		if err := j.save(ctx, &r); err != nil {
			return err
		}
		j.events.note(endings[lifecycle.WantCanceled], "requested by a user; unpublished output is discarded")
		j.rollout.finish(DeployedView{}, status.Error(status.Conflict, "deploy-in-progress", "the job is stopping", "deploy again after it has stopped"))
		return j.fire(ctx, lifecycle.Discard)
	})
	if err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}
