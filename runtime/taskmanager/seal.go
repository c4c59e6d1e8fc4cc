package taskmanager

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// urgency is how soon a task needs a checkpoint.
type urgency uint8

const (
	unchanged urgency = iota
	stateChanged
	outputWaits // only records, so the epoch may wait for its budget
	workWaits   // something cannot continue before the commit
	callerWaits
)

// wantFilter drops the checkpoint requests that another task has already made in the same epoch,
// so that the JobManager gets a few per TaskManager instead of per task.
type wantFilter struct {
	mu      sync.Mutex
	trigger uint64
	sent    []wire.Want
}

// first reports whether want is new since the barrier of trigger.
func (f *wantFilter) first(trigger uint64, want wire.Want) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if trigger < f.trigger {
		return false // the checkpoint that it asks for has begun
	}
	if trigger > f.trigger {
		f.trigger, f.sent = trigger, f.sent[:0]
	}
	if slices.Contains(f.sent, want) {
		return false
	}
	f.sent = append(f.sent, want)
	return true
}

// requestCheckpoint tells the JobManager whenever the open epoch's urgency rises.
func (t *task) requestCheckpoint() {
	level, canWait := unchanged, t.outputCanWait()
	awaited := t.calls.AwaitsCommit() || t.views.AwaitsCommit() || t.executor.Remote.AwaitsCommit()
	switch {
	case (t.output.HasReplies() || awaited) && t.worker.lanes.PacesEpochs(t.scope.Plan.Job):
		level = callerWaits
	case t.output.AwaitsCommit() && !canWait || awaited:
		level = outputWaits
	case t.scope.Dirty && t.clock.Enabled(): // timers may be waiting for the watermark
		level = outputWaits
	case t.scope.Dirty || t.scope.Warnings.Pending():
		level = stateChanged
	}
	if level == outputWaits && t.requested < workWaits && (awaited || !t.outputMayBeDeferred()) {
		level = workWaits
	}
	if full := !t.reportedFull && t.fillingUp(); level > t.requested || full {
		t.requested, t.reportedFull = max(level, t.requested), t.reportedFull || full
		urgent := level >= outputWaits
		want := wire.Want{Urgent: urgent, Lone: urgent && t.caughtUp(), Deferrable: level == outputWaits && !full, Awaited: level == callerWaits, Full: full}
		if t.wants == nil || t.wants.first(t.scope.Trigger, want) {
			t.worker.want(want)
		}
	}
}

// outputMayBeDeferred reports whether the job batches its output, and no response, load, event-time
// timer or paused partition waits for the next commit.
func (t *task) outputMayBeDeferred() bool {
	return t.scope.Plan.Batches && !t.output.ClientWaits() && !t.loading() && !t.clock.AwaitsCommit()
}

// caughtUp reports whether the queue is empty and the ingress lag is at most one poll.
func (t *task) caughtUp() bool {
	return t.queue.Bytes() == 0 && t.scope.Stats.Lag.Load() <= ingress.PollRecords
}

// seal ends the task's epoch. It captures every component without copying, and then sends the
// barrier, as in Chandy and Lamport's algorithm.
func (t *task) seal(barrier wire.Barrier) {
	started := time.Now()
	if err := t.ingress.EndEpoch(); err != nil {
		t.worker.fail(err)
		return
	}
	if t.sealed != nil {
		t.submit() // its epoch was aborted before all barriers arrived
	}
	if barrier.Final {
		if err := t.calls.SaveUnsent(); err != nil {
			t.worker.fail(err)
		}
	}
	t.exchange.Flush()
	if barrier.Final || t.paused {
		t.output.Flush(t.transmit) // the worker must know of all unsent output
	}
	t.keeper.KeepProgress()
	t.executor.Gate.Seal()
	reported, err := t.state.SealReport()
	if err != nil {
		t.worker.fail(err)
	}
	positions, unsettled, settled := t.ingress.Positions()
	t.sealed = &snapshot.Snapshot{
		Began: started, Task: t.scope.ID, Trigger: barrier.Trigger, Final: barrier.Final, Paused: t.paused, DelayFetches: t.acceptedFetchDelay(),
		Done:      t.ingress.Done() && len(t.scope.Plan.Job.Webhooks) == 0,
		Delayed:   t.state.State(functions.DelayedState).Keys > 0,
		Positions: positions, Unsettled: unsettled, Settled: settled, Overdue: t.scope.CatchUp.Overdue,
		Unresolved: t.ingress.Unresolved(),
		Progress:   t.clock.Seal(positions, t.ingress.Done()),
		Loads:      t.timerWait.Seal(t.ingress.SealLoads()),
		Cursors:    t.replayer.Cursors(),
		Totals:     t.scope.SealTotals(),
		Warnings:   t.scope.Warnings.Seal(),
		Reported:   reported,
		PausedRuns: t.scope.PausedRuns,
		Code:       t.scope.Code,
		PagedMaps:  t.scope.PagedMaps, Transfers: t.scope.WindowTransfers,
		OverShare: t.executor.Shares.Seal(),
		Stored:    t.growth.gauge.Seal(),
		Quiet:     t.quiet(),
		Delta:     t.state.Seal(),
		Mailbox:   t.queue.Capture(),
		Queued:    t.exchange.Capture(),
		Output:    t.output.Seal(),
		Links:     t.tracer.TakeLinks(),
	}
	t.holdEventTime()
	t.sealMemory(&t.sealed.Delta)
	t.history.Add(barrier.Trigger, &t.sealed.Delta)
	t.worker.gateway.usage.Seal(barrier.Trigger, t.takeWork())
	t.observe()
	t.scope.Trigger = barrier.Trigger
	t.requested, t.scope.Dirty = unchanged, false
	t.reportedFull, t.scope.PausedRuns, t.scope.Code = false, 0, nil
	t.exchange.SendBarrier(barrier)
	if err := t.views.Sealed(barrier.Final || t.paused); err != nil {
		t.worker.fail(err)
	}
	if barrier.Switch != 0 {
		t.switchModules(barrier.Switch)
	}
	t.stopped = t.stopped || barrier.Final
	t.closed.Store(t.stopped)
	t.sealed.Sealing = time.Since(started)
	failpoint.Hit("sealed")
	t.submitWhenComplete()
}

// holdEventTime keeps the watermarks of the sealed epoch behind the work that is still pending.
func (t *task) holdEventTime() {
	t.ingress.HoldWatermark(t.sealed.Progress)
	t.reportWaiting(t.sealed.Progress)
	t.limitToRound(t.sealed)
	t.clock.Hold(t.sealed.Progress, t.sealed.Mailbox)
	t.clock.Hold(t.sealed.Progress, t.sealed.Queued)
	t.clock.HoldForCalls(t.sealed.Progress, t.calls.All)
}

// sealIfBehind seals for a barrier that has overtaken its trigger.
func (t *task) sealIfBehind(barrier wire.Barrier) {
	if barrier.Trigger > t.scope.Trigger && barrier.Switch != 0 {
		t.runCommands() // the instances for the switch may still be among the commands
	}
	if barrier.Trigger > t.scope.Trigger {
		t.seal(barrier)
	}
}

// receiveBarrier stops recording the channels that a barrier covers.
func (t *task) receiveBarrier(from int, barrier wire.Barrier) {
	t.sealIfBehind(barrier)
	if barrier.Trigger < t.scope.Trigger || t.sealed == nil {
		return // its epoch was aborted
	}
	t.sealed.Recorded = append(t.sealed.Recorded, t.exchange.StopRecording(from)...)
	t.submitWhenComplete()
}

func (t *task) submitWhenComplete() {
	if !t.exchange.Recording() {
		t.submit()
	}
}

func (t *task) submit() {
	t.clock.Hold(t.sealed.Progress, queue.AppendRuns(nil, t.sealed.Recorded))
	t.sealed.FinishLoads()
	t.worker.snapshots.Put(t.sealed)
	t.sealed = nil
}

// switchModules activates a prepared version after a barrier. The new version processes the
// messages in the snapshot, as it would after a recovery from that snapshot.
func (t *task) switchModules(version int) {
	switch {
	case t.scope.Plan.Version == version: // an aborted epoch has already switched
	case t.upcoming == nil || t.upcoming.Plan.Version != version:
		t.worker.fail(fmt.Errorf("cannot switch to version %d: it was not prepared", version))
	default:
		t.executor.Switch(t.upcoming)
		t.clock.Refresh()
		t.views.Switched()
		t.queue.Resume() // the new version may need no room
		t.upcoming = nil
	}
}
