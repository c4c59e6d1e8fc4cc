package taskmanager

import (
	"sync/atomic"

	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// abortedBacklog pauses a task's ingresses while its aborted epochs hold too much memory. Each seal
// empties the task's buffers, so their limits alone would admit more with every failed checkpoint.
// The worker's goroutine sets it, and the task reads it.
type abortedBacklog struct{ full atomic.Bool }

// limitAborted updates each task's abortedBacklog after an abort or a commit.
func (w *worker) limitAborted(uncommitted []*snapshot.Snapshot) {
	held := map[int]int{} // bytes by task
	for _, s := range uncommitted {
		held[s.Task] += int(sizeOf(&s.Delta)) + s.Output.Input.Bytes
		for _, chunks := range s.Output.Outboxes {
			for _, chunk := range chunks {
				held[s.Task] += len(chunk)
			}
		}
	}
	for _, t := range w.tasks {
		if full := held[t.scope.ID] >= outputLimit; t.backlog.full.Swap(full) && !full {
			t.commands.Put(command{})
		}
	}
}
