package taskmanager

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/failpoint"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// seal ends the epoch of this task: it captures everything that belongs to it, then sends the barrier on every channel,
// ahead of queued output. Buffers are swapped, nothing is copied (Chandy and Lamport, 1985: the state is recorded before
// the marker is sent, and each channel's messages until its marker arrives).
func (t *task) seal(barrier wire.Barrier) {
	started := time.Now()
	if t.sealed != nil {
		t.submit() // its epoch was aborted before all barriers came in
	}
	t.exchange.Flush()
	if barrier.Final {
		t.output.Flush(t.transmit) // there is no later turn
	}
	positions, unsettled, settled := t.ingress.Positions()
	t.sealed = &snapshot.Snapshot{
		Began: started, Task: t.scope.ID, Trigger: barrier.Trigger, Final: barrier.Final, Done: t.ingress.Done(), Delayed: t.state.State(functions.DelayedState).Keys > 0, Positions: positions, Unsettled: unsettled, Settled: settled,
		Unresolved: t.ingress.Unresolved(),
		Delta:      t.state.Seal(),
		Mailbox:    t.queue.Capture(),
		Queued:     t.exchange.Capture(),
		Output:     t.output.Seal(),
		Links:      t.tracer.TakeLinks(),
	}
	t.history.Add(barrier.Trigger, &t.sealed.Delta)
	t.observe()
	t.scope.Trigger = barrier.Trigger
	t.wanted, t.urgent, t.pressing, t.scope.Dirty = false, false, false, false
	t.exchange.SendBarrier(barrier)
	if barrier.Switch != 0 {
		t.switchModules(barrier.Switch)
	}
	t.stopped = t.stopped || barrier.Final
	t.sealed.Sealing = time.Since(started)
	failpoint.Hit("sealed")
	t.submitWhenComplete()
}

// receiveBarrier ends the recording of a channel. The first barrier of a trigger that is not known yet seals.
func (t *task) receiveBarrier(from int, barrier wire.Barrier) {
	if barrier.Switch != 0 {
		t.obey() // the barrier may have overtaken the modules that it switches to
	}
	if barrier.Trigger > t.scope.Trigger {
		t.seal(barrier)
	}
	if barrier.Trigger < t.scope.Trigger || t.sealed == nil {
		return // of an epoch that was aborted before it came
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
		t.upcoming = nil
	}
}
