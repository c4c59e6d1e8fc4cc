package taskmanager

import (
	"sync/atomic"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// alignRound is one round of a checkpoint's alignment, shared by a worker's tasks. The last task to
// finish reports it.
type alignRound struct {
	wire.Align
	left atomic.Int64
	busy atomic.Bool
}

// alignment is a task's progress in a round.
type alignment struct {
	trigger uint64      // input is paused until the task seals for it
	round   *alignRound // nil once the task has finished it
	heldEnd int         // the position to reach in the messages that wait for a remote function
	request wire.Align
	blocked bool // the task has reported that only a checkpoint lets it continue
}

// align starts a round in every task.
func (w *worker) align(a *wire.Align) {
	round := &alignRound{Align: *a}
	round.left.Store(int64(len(w.tasks)))
	for _, t := range w.tasks {
		t.commands.Put(command{align: round})
	}
}

// cancelAlignment resumes the input after a change of leader, because no trigger may follow.
func (w *worker) cancelAlignment() { w.align(&wire.Align{}) }

// aligning reports whether ingresses and timers are paused for a checkpoint.
func (t *task) aligning() bool { return t.alignment.trigger > t.scope.Trigger }

// beginRound notes the messages that the task must process. Call it after receiving frames, so that
// those sent in the previous round count.
func (t *task) beginRound() error {
	round := t.nextRound
	if round == nil {
		return nil
	}
	if err := t.ingress.QueueRest(); err != nil {
		return err
	}
	t.nextRound = nil
	t.queue.Mark()
	_, heldEnd := t.queue.HeldProgress()
	t.alignment = alignment{trigger: round.Trigger, request: round.Align, round: round, heldEnd: heldEnd}
	if !t.drained() {
		round.busy.Store(true)
	}
	return nil
}

// drained reports whether the task has done the work of its round. It does not wait for retries,
// whose backoff can be long.
func (t *task) drained() bool {
	held, _ := t.queue.HeldProgress()
	return t.queue.ReachedMark() && t.exchange.QueuedBytes() == 0 &&
		(held >= t.alignment.heldEnd || t.executor.Remote.Delay() != "" || t.executor.Remote.AwaitsCommit())
}

// finishRound ends the task's part in the round if it is drained, and the whole alignment if
// uncommitted output blocks it. Call it after flushing the exchange.
func (t *task) finishRound() {
	round := t.alignment.round
	switch {
	case !t.aligning():
	case round != nil && t.drained():
		t.alignment.round = nil
		if round.left.Add(-1) == 0 {
			t.worker.send(&wire.Aligned{Align: round.Align, Busy: round.busy.Load()})
		}
	case !t.alignment.blocked && t.queue.Bytes() > 0 && t.output.RecordBytes() > mostOutput && t.output.AwaitsCommit():
		// Even if this task has finished the round, others may be waiting for its credit.
		t.alignment.blocked = true
		t.worker.send(&wire.Aligned{Align: t.alignment.request, Blocked: true})
	}
}
