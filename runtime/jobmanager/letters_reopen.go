package jobmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// finishHold keeps a bounded job from finishing while its dead letters are changed. It belongs to
// the master's goroutine.
type finishHold struct {
	holders int
	attempt wire.Attempt // of the last committed epoch
	idle    bool         // that epoch would have finished the job
}

// reopen keeps a bounded job running until release is called. If the job has finished at the end of
// its input, reopen starts it first; a user could not, because it would finish again at once.
func (h *jobHandle) reopen(ctx context.Context) (release func(), err error) {
	if !h.specification().Bounded() || shadow.IsFork(h.name) {
		return func() {}, nil
	}
	h.post(func(_ context.Context, j *master) error { j.finish.holders++; return nil })
	release = func() {
		h.post(func(ctx context.Context, j *master) error {
			if j.finish.holders--; j.finish.idle && j.finish.attempt == j.store.attempt {
				return j.finishIdle(ctx)
			}
			return nil
		})
	}
	for {
		settled := false
		err := h.change(ctx, func(ctx context.Context, j *master) error {
			if j.store.record.Exhausted && j.life.State() == Finished && j.life.Inactive() {
				return j.resume(ctx)
			}
			settled = !j.store.record.Exhausted && h.link.Route() != nil || h.holds.Load() || j.status.stoppedProblem() != nil
			return nil
		})
		if err != nil {
			return release, err
		}
		if settled {
			h.stats(ctx) // a TaskManager responds after it has started the tasks
			return release, nil
		}
		select {
		case <-ctx.Done():
			return release, ctx.Err()
		case <-time.After(settlePoll):
		}
	}
}
