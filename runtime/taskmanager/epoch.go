package taskmanager

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// seal asks every task to end its epoch.
func (w *worker) seal(barrier wire.Barrier) {
	for _, t := range w.tasks {
		t.commands.Put(command{barrier: barrier})
	}
}

// persist writes and acknowledges an epoch that the tracker has declared ready. e may be nil.
func (w *worker) persist(ctx context.Context, e *snapshot.Epoch) {
	if e == nil {
		return
	}
	ack := &wire.Acknowledge{Attempt: w.attempt, DeletedTopics: w.deletedTopics(), Letters: e.Letters(), Quiescent: w.quiescent(e), Stored: &wire.Stored{}}
	for i, s := range e.Snapshots {
		if i == 0 || s.DelayFetches < ack.DelayFetches {
			ack.DelayFetches = s.DelayFetches
		}
		ack.OverShare.Add(s.OverShare)
		ack.Stored.Add(s.Stored)
	}
	ack.Lanes, ack.Drain = w.lanes.Prepare(e, w.versions.current.Job)
	w.writer.Write(ctx, e, ack)
	if ack.File.Name != ack.Delta.Name { // it holds no state, so no compaction reads it
		w.recent.Take(ack.File)
	}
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

// complete releases the effects of a committed epoch: outboxes, replies and consumer group offsets.
func (w *worker) complete(ctx context.Context, c *wire.Complete) error {
	e, err := w.epochs.Commit(c.Trigger, c.Number)
	if err != nil {
		return err
	}
	if g := w.storage.guard; g != nil {
		g.committed.Store(c.Number)
	}
	for _, t := range w.tasks {
		restore.NotifyCompaction(t.state.Backend, c.Folded)
		t.executor.Shares.Commit(c.OverShare)
		t.growth.job.History.Store(c.History)
	}
	for _, s := range e.Snapshots {
		w.taskAt(s.Task).growth.gauge.Committed(s.Stored)
	}
	for s := range e.All { // including aborted epochs, which this one commits
		if s.Delta.Committed != nil {
			s.Delta.Committed(c.Number)
		}
	}
	w.limitAborted(nil)
	w.delayFetches(c.DelayFetches)
	w.advanceWatermarks(c.EventTime)
	w.commitLoads(c.Loads)
	w.gateway.setLettersFull(c.LettersFull)
	w.lanes.Publish(e, c.Number)
	w.sendOnce(e)
	for s := range e.All {
		for i := range s.Output.Replies {
			s.Output.Replies[i].Answer.Epoch = c.Number
			w.manager.front.answer(s.Output.Replies[i].Correlation, s.Output.Replies[i].Answer)
		}
		w.latency.add(s.Output.Samples)
		w.taskAt(s.Task).meter.Committed(ctx, s.Output.Samples)
		w.taskAt(s.Task).committed(&s.Delta)
		s.Delta.Release()
	}
	for _, s := range e.Snapshots {
		w.taskAt(s.Task).ingress.Committed(s.Positions)
	}
	for _, t := range w.tasks {
		t.subscribers.Commit(c.Trigger, c.Number)
	}
	if w.versions.commit() {
		w.manager.front.settle(w.gateway)
	}
	w.reportFinished()
	return nil
}

// abort gives up an epoch. Its changes and output join the next one.
func (w *worker) abort(trigger uint64) {
	if w.epochs.Abort(trigger) {
		w.lanes.Discard(trigger)
		w.limitAborted(w.epochs.Uncommitted())
	}
}

// published records that a lane has published an epoch.
func (w *worker) published(p *publisher.Publisher, number uint64) {
	if w.closing {
		return // recovery will find its marker
	}
	w.lanes.Published()
	w.send(&wire.Published{Attempt: w.attempt, Lane: p.ID, Number: number})
	w.reportFinished()
}

// reportFinished notifies the JobManager once the final epoch is committed and all output is
// written.
func (w *worker) reportFinished() {
	w.gateway.ending.Store(w.epochs.Final) // set before reading unsent, so that the last acknowledgement is not missed
	if w.epochs.Final && w.lanes.Idle() && w.unsent.empty() && w.once.pending.empty() && !w.finished {
		w.finished = true
		stats := w.stats()
		stats.Load = w.load("")
		w.manager.reportUsage()
		w.send(&wire.Finished{Attempt: w.attempt, Stats: stats})
	}
}

// fileName returns a name in a directory of the job's storage that no other worker uses.
func (w *worker) fileName(dir, id string) string {
	return fmt.Sprintf("%s%s/%d-%d-%s-%s", w.prefix, dir, w.term.Load(), w.attempt.Attempt, id, w.manager.endpoint.Name())
}

// traceOf returns a trigger's trace context, or nil if it is not sampled or tracing is off.
func (w *worker) traceOf(header string) *functions.Trace {
	parent, sampled, ok := functions.ParseTraceparent([]byte(header))
	if !ok || !sampled || w.manager.config.Tracing == nil {
		return nil
	}
	return &parent
}
