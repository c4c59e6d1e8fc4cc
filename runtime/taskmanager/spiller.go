package taskmanager

import (
	"context"
	"strconv"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// newSpiller returns the spiller that the worker's tasks share.
func (w *worker) newSpiller(ctx context.Context) *queue.Spiller {
	name := func(sequence int) string { return w.fileName("spill", strconv.Itoa(sequence)) }
	return queue.NewSpiller(w.config.Storage, name, func(err error) {
		w.events.Put(func() error { w.spilled(ctx, err); return nil })
	})
}

// spilled continues the epoch that waits for its segments, or declines it if a write failed.
func (w *worker) spilled(ctx context.Context, err error) {
	if err != nil {
		w.log.Warn("cannot spill messages to checkpoint storage; retrying", "err", err)
	}
	switch e := w.epochs.Spilled(err != nil); {
	case e == nil || w.closing:
	case err != nil:
		w.send(&wire.Acknowledge{Attempt: w.attempt, Trigger: e.Trigger, Error: err.Error()})
	default:
		w.persist(ctx, e)
	}
}
