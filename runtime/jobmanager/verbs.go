package jobmanager

import (
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

// verb runs a command on a job and returns the resulting view.
func (m *Manager) verb(ctx context.Context, name string, do func(*master.Handle) error) (JobView, error) {
	h, err := m.jobs.Find(name)
	if err == nil {
		err = do(h)
	}
	if err != nil {
		return JobView{}, err
	}
	return m.Job(ctx, name)
}

// halt runs a command that stops a job, and waits until it has stopped.
func (m *Manager) halt(ctx context.Context, name string, do func(*master.Handle) error) (JobView, error) {
	if view, err := m.verb(ctx, name, do); err != nil {
		return view, err
	}
	return m.rest(ctx, name)
}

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
		case <-time.After(master.SettlePoll):
		}
	}
}

// Stop takes a final checkpoint, publishes all output and stops the job.
func (m *Manager) Stop(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.End(ctx, lifecycle.WantFinished) })
}

// Cancel ends a job without a final checkpoint; what is committed is still published.
func (m *Manager) Cancel(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.End(ctx, lifecycle.WantCanceled) })
}

// Pause takes a final checkpoint, stops the tasks and releases their slots.
func (m *Manager) Pause(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.End(ctx, lifecycle.WantSuspended) })
}

// Resume starts a job that is not running from its last checkpoint.
func (m *Manager) Resume(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(h *master.Handle) error { return h.Resume(ctx) })
}

// Restart starts a new attempt. A running job takes a final checkpoint first.
func (m *Manager) Restart(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(h *master.Handle) error { return h.Restart(ctx) })
}

// Delete removes a job that is not running, with its versions, state and checkpoints.
func (m *Manager) Delete(ctx context.Context, name string) error {
	h, err := m.jobs.Find(name)
	if err != nil {
		return err
	}
	return h.Delete(ctx)
}

// Divert moves the record that suspended a job to the dead-letter topic, in the transaction of its
// outbox, and resumes the job.
func (m *Manager) Divert(ctx context.Context, name, lane string) (LaneView, error) {
	_, err := m.verb(ctx, name, func(h *master.Handle) error { return h.Divert(ctx, lane) })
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
	return m.halt(ctx, name, func(h *master.Handle) error { return h.CancelDiscarding(ctx) })
}
