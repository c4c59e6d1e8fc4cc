package taskmanager

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// persist writes and acknowledges an epoch that the tracker has declared ready. e may be nil.
func (w *worker) persist(ctx context.Context, e *snapshot.Epoch) {
	if e == nil {
		return
	}
	ack := &wire.Acknowledge{Attempt: w.attempt}
	ack.Lanes, ack.Drain = w.lanes.Prepare(e, w.program.Job)
	w.writer.Write(ctx, e, ack)
}

// fileName returns a name in a directory of the job's storage that no other worker uses.
func (w *worker) fileName(dir, id string) string {
	return fmt.Sprintf("%s%s/%d-%d-%s-%s", w.prefix, dir, w.term.Load(), w.attempt.Attempt, id, w.manager.endpoint.Name())
}

// complete lets the effects of a committed epoch out: replies, outboxes, consumer group offsets.
func (w *worker) complete(ctx context.Context, c *wire.Complete) error {
	e, err := w.epochs.Commit(c.Trigger, c.Number)
	if err != nil {
		return err
	}
	for _, t := range w.local {
		restore.NotifyCompaction(t.state.Backend, c.Folded)
	}
	for s := range e.All { // also those of epochs before that failed: this one has committed them
		if s.Delta.Committed != nil {
			s.Delta.Committed(c.Number)
		}
	}
	w.lanes.Publish(e, c.Number)
	for s := range e.All {
		for i := range s.Output.Replies {
			s.Output.Replies[i].Answer.Epoch = c.Number
			w.manager.front.answer(s.Output.Replies[i].Correlation, s.Output.Replies[i].Answer)
		}
		w.latency.add(s.Output.Samples)
		w.manager.instruments.Committed(ctx, w.job, s.Output.Samples)
		s.Delta.Release()
	}
	for _, s := range e.Snapshots {
		w.taskAt(s.Task).ingress.Committed(s.Positions)
	}
	if w.upcoming != nil && w.switched == w.upcoming.Version {
		w.linked = slices.DeleteFunc(w.linked, func(p *plan.Plan) bool { return p == w.program })
		w.program.Close() // every task has closed its instances, and switched
		w.program, w.upcoming = w.upcoming, nil
	}
	if w.settled != w.program.Version {
		w.settled = w.program.Version
		w.manager.front.settle(w)
	}
	w.reportFinished()
	return nil
}

// abort gives up an epoch. Its changes and output join the next one.
func (w *worker) abort(trigger uint64) {
	if w.epochs.Abort(trigger) {
		w.lanes.Discard(trigger)
	}
}

// published is run in the worker's loop after a lane has published an epoch.
func (w *worker) published(p *publisher.Publisher, number uint64) error {
	if w.closing {
		return nil // recovery finds it by its marker
	}
	w.lanes.Published()
	w.send(&wire.Published{Attempt: w.attempt, Lane: p.ID, Number: number})
	w.reportFinished()
	return nil
}

// reportFinished tells that the final epoch is committed and everything of it is out.
func (w *worker) reportFinished() {
	w.ending.Store(w.epochs.Final) // before unsent is read: whoever sends the last batch sees one or the other
	if w.epochs.Final && w.lanes.Idle() && w.unsent.empty() && !w.reported {
		w.reported = true
		w.send(&wire.Finished{Attempt: w.attempt, Stats: w.stats()})
	}
}
