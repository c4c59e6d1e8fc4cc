package master

import (
	"context"
	"slices"

	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// CommitChanges returns after the last checkpoint includes the changes that the job's tasks have
// reported so far. If it lacks any, CommitChanges triggers a checkpoint, whatever the job's interval.
func (h *Handle) CommitChanges(ctx context.Context) error {
	return h.commitIf(ctx, func(j *master) bool { return j.epochs.coordinator.Uncommitted() })
}

// CommitVersion triggers a checkpoint if modules were swapped at the barrier of the last one. As a
// restore point, that one belongs to the replaced version.
func (h *Handle) CommitVersion(ctx context.Context) error {
	return h.commitIf(ctx, func(j *master) bool {
		m := j.store.Manifest()
		return m != nil && slices.ContainsFunc(m.Replaced, func(r checkpoint.Replaced) bool { return r.Checkpoint == m.Number })
	})
}

// CommitNow returns after the last checkpoint includes all that the job did before the call. Unlike
// CommitChanges, it does not rely on the reports of tasks, and waits for those that start or halt.
func (h *Handle) CommitNow(ctx context.Context) error {
	return h.commitUnless(ctx, func(j *master) bool {
		return j.life.Phase() == lifecycle.Idle || j.life.Phase() == lifecycle.Requesting
	})
}

func (h *Handle) commitIf(ctx context.Context, needed func(*master) bool) error {
	return h.commitUnless(ctx, func(j *master) bool { return !j.canCommit() || !needed(j) })
}

func (j *master) canCommit() bool {
	return j.epochs.coordinator != nil && j.life.Phase() == lifecycle.Active
}

func (h *Handle) commitUnless(ctx context.Context, needless func(*master) bool) error {
	var asked *coordinator.Coordinator
	var before uint64 // the last trigger before the request
	return h.changeWhen(ctx, func(ctx context.Context, j *master) (bool, error) {
		c := j.epochs.coordinator
		switch {
		case needless(j):
			return true, nil
		case !j.canCommit():
			return false, nil
		case c == asked:
			return c.CommittedAfter(before), nil
		}
		asked, before = c, c.LastTrigger()
		return false, j.step(ctx, coordinator.Wanted{Now: true})
	})
}
