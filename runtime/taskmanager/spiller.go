package taskmanager

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// unwritten says that a snapshot of the epoch names a segment that is not durable.
func (e *epoch) unwritten() bool {
	for _, s := range e.snapshots {
		for _, queue := range [][]queue.Part{s.mailbox, s.queued} {
			for i := range queue {
				if queue[i].Pending() {
					return true
				}
			}
		}
	}
	return false
}

// segments lists the files that the epoch's snapshots refer to.
func (e *epoch) segments() []checkpoint.FileRef {
	var files []checkpoint.FileRef
	seen := map[string]bool{}
	for _, s := range e.snapshots {
		for _, queue := range [][]queue.Part{s.mailbox, s.queued} {
			for i := range queue {
				if !queue[i].Spilled() {
					continue
				}
				if file := queue[i].Reference().File; !seen[file.Name] {
					seen[file.Name] = true
					files = append(files, file)
				}
			}
		}
	}
	return files
}

// newSpiller returns the spiller that the worker's tasks share.
func (w *worker) newSpiller(ctx context.Context) *queue.Spiller {
	name := func(sequence int) string {
		return fmt.Sprintf("%sspill/%d-%d-%d-%s", w.prefix, w.term.Load(), w.attempt.Attempt, sequence, w.manager.endpoint.Name())
	}
	return queue.NewSpiller(w.config.Storage, name, func(err error) {
		w.events.Put(func() error { w.spilled(ctx, err); return nil })
	})
}

// spilled continues the epoch that waits for its segments, or declines it if a write failed.
func (w *worker) spilled(ctx context.Context, err error) {
	if err != nil {
		w.log.Warn("cannot spill messages to checkpoint storage; retrying", "err", err)
	}
	switch e := w.awaiting; {
	case e == nil || w.closing:
	case err != nil:
		w.awaiting = nil
		w.send(&wire.Acknowledge{Attempt: w.attempt, Trigger: e.trigger, Error: err.Error()})
	case !e.unwritten():
		w.awaiting = nil
		w.persist(ctx, e)
	}
}
