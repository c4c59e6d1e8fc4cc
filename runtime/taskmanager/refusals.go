package taskmanager

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// refusalsPerTurn keeps a task responsive if most of a large outbox is refused.
const refusalsPerTurn = 1024

// refusalBatch holds records that one destination has refused. See router.Refusal. They go to the
// worker's first task, which keeps their letters in order.
type refusalBatch struct {
	cluster  int
	refusals []router.Refusal
}

// refusalProgress shows whether a checkpoint has the letters of all known refusals.
type refusalProgress struct {
	pending atomic.Int64  // batches that are being read or wait for the task
	trigger atomic.Uint64 // the first that includes all recorded letters
	paused  bool          // belongs to the worker's goroutine
}

// refuse passes refusals to the task. Any goroutine may call it after the tasks are created.
func (w *worker) refuse(cluster int, refusals []router.Refusal) {
	for part := range slices.Chunk(refusals, refusalsPerTurn) {
		w.refusals.pending.Add(1)
		w.tasks[0].commands.Put(command{refused: &refusalBatch{cluster, part}})
	}
}

// collectRefusals reads the refusals that earlier attempts left without a letter. One worker does so,
// after all workers have published their pending receipts.
func (w *worker) collectRefusals(ctx context.Context, group *errgroup.Group) {
	for i, c := range w.versions.current.Clusters {
		store, ok := c.Egress.(router.RefusalStore)
		if !ok || w.taskAt(0) == nil {
			continue
		}
		w.refusals.pending.Add(1)
		group.Go(func() error {
			refusals, err := store.Refusals(ctx)
			if err != nil {
				return w.report(fmt.Errorf("read the refused records of %s: %w", c.Spec.Address, err))
			}
			w.refuse(i, refusals)
			w.refusals.pending.Add(-1)
			return nil
		})
	}
}

// pause keeps the tasks from producing output, or lets them continue.
func (w *worker) pause(paused bool) {
	if w.refusals.paused == paused {
		return
	}
	w.refusals.paused = paused
	for _, t := range w.tasks {
		t.commands.Put(command{pause: new(paused)})
	}
}

// quiescent reports whether an epoch has the letters of all refusals, and no more can follow before
// the next barrier.
func (w *worker) quiescent(e *snapshot.Epoch) bool {
	if slices.ContainsFunc(e.Snapshots, func(s *snapshot.Snapshot) bool { return !s.Paused }) {
		return false // another task's barrier can overtake the pause
	}
	// A refusal passes through these stages in this order, so none is missed.
	return e.OutputBytes() == 0 && w.lanes.Idle() && w.unsent.empty() && w.refusals.pending.Load() == 0 && w.refusals.trigger.Load() <= e.Trigger
}

// recordRefusals writes the dead letters of the next batch, if there is one.
func (t *task) recordRefusals() error {
	if len(t.refused) == 0 {
		return nil
	}
	batch := t.refused[0]
	t.refused, t.scope.Worked = slices.Delete(t.refused, 0, 1), true
	for i := range batch.refusals {
		if err := t.output.Refused(batch.cluster, &batch.refusals[i]); err != nil {
			return err
		}
	}
	t.worker.refusals.trigger.Store(t.scope.Trigger + 1)
	t.worker.refusals.pending.Add(-1)
	return t.output.Letters.Flush()
}
