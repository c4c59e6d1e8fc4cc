package master

import (
	"context"

	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// CommitChanges returns after the last checkpoint includes the changes that the job's tasks have
// reported so far. If it lacks any, CommitChanges triggers a checkpoint, whatever the job's interval.
func (h *Handle) CommitChanges(ctx context.Context) error {
	var asked *coordinator.Coordinator
	var before uint64 // the last trigger before the request
	return h.changeWhen(ctx, func(ctx context.Context, j *master) (bool, error) {
		c := j.epochs.coordinator
		switch {
		case c == nil || j.life.Phase() != lifecycle.Active || !c.Uncommitted():
			return true, nil
		case c == asked:
			return c.CommittedAfter(before), nil
		}
		asked, before = c, c.LastTrigger()
		return false, j.step(ctx, coordinator.Wanted{Now: true})
	})
}
