package taskmanager

import (
	"fmt"

	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// These limits apply in increasing order: ingresses pause first, then requests are refused, and
// finally no message runs.
const (
	// outputLimit is the pending output at which ingresses pause, so that a broker outage cannot
	// exhaust the memory.
	outputLimit = 32 << 20
	// callLimit is the size of pending messages and output at which requests are refused.
	callLimit = 64 << 20
	// mostOutput is the pending output at which no message runs. Spilled messages or a cycle between
	// functions would otherwise keep adding to it.
	mostOutput = 2 * callLimit
)

// lateMillis is how late delayed messages may be before ingresses pause. After an outage, new
// records would otherwise make them fall further behind.
const lateMillis = 1000

// hasRoom reports whether the task may poll its ingresses. Every event that makes room also causes
// a turn.
func (t *task) hasRoom() bool {
	return !t.paused && !t.lacksMemory() && t.takesMessages() && t.quotasAllowInput() && !t.awaitsFold() &&
		t.calls.Bytes() < outbound.PendingLimit && t.timers.Due() > t.scope.Cutoff()-lateMillis && !t.clock.Due()
}

func (t *task) quotasAllowInput() bool {
	if t.clock.Rationed() { // only more input can free the room
		return !t.account.RateLimited()
	}
	return !t.account.IngressPaused() && !t.inputNeedsRoom()
}

// takesMessages reports whether queued messages, parked messages and output are all below their
// limits, and no checkpoint is aligning. It ignores the quota, because delayed messages are already
// in the job and may free state.
func (t *task) takesMessages() bool {
	return !t.aligning() && t.queue.Bytes() < queue.IngressLimit && t.queue.ParkedBytes() < queue.ParkedLimit && t.outputHasRoom()
}

// outputHasRoom reports whether the output to other tasks and to Kafka, and the stored dead
// letters, are below their limits.
func (t *task) outputHasRoom() bool {
	return !t.exchange.Congested() && t.output.RecordBytes() < outputLimit && !t.output.Letters.Full() && !t.backlog.full.Load()
}

// fillingUp reports whether a buffer that waits for a checkpoint is half full. The other half lasts
// until the trigger arrives.
func (t *task) fillingUp() bool {
	return t.output.Bytes() >= outputLimit/2 && (t.output.AwaitsCommit() || t.output.Input.Bytes > 0) || t.calls.Bytes() >= outbound.PendingLimit/2 && t.calls.AwaitsCommit()
}

// takesLate reports whether delayed messages are late and may be sent despite a backlog.
func (t *task) takesLate() bool {
	return t.timers.Due() <= t.scope.Cutoff()-lateMillis && t.roomForLate()
}

// roomForLate reports whether late messages may be sent. A full queue takes them once per pass
// through its contents, so it neither starves them nor grows. They have their own allowance of
// parked bytes, so one failing address cannot block the timers of others.
func (t *task) roomForLate() bool {
	return !t.aligning() && t.queue.Position() >= t.lateAfter && t.queue.ParkedBytes() < 2*queue.ParkedLimit+t.exchange.InFlightLimit() && t.outputHasRoom()
}

// blocked reports whether no message may run.
func (t *task) blocked() bool {
	return t.paused || t.lacksMemory() || t.spill.Stalled() || t.awaitsFold() || t.account.InvocationsPaused() || t.output.RecordBytes() > mostOutput
}

// checkSpillLimit fails the job if spilled messages exceed the task's disk limit.
func (t *task) checkSpillLimit() error {
	limit, exceeded := t.queue.DiskLimit(t.exchange.SpilledBytes())
	if !exceeded {
		return nil
	}
	id, ok := t.queue.LastSpilled()
	if !ok {
		id, ok = t.exchange.LastSpilled()
	}
	target := "an unknown function"
	if ok && int(id) < len(t.scope.Plan.Functions) {
		target = t.scope.Plan.Functions[id].Name.String()
	}
	return plan.Fatal(fmt.Errorf("task %d has spilled more than %d bytes of messages to disk (most recently for %s); check for a cycle between functions that produces more messages than it consumes",
		t.scope.ID, limit, target))
}

// publishHeld stores the sizes by which the gateway refuses requests.
func (t *task) publishHeld() {
	t.growth.waiting.Store(int64(t.waitingBytes()))
	t.scope.Stats.Held.Store(int64(t.queue.Bytes() + t.queue.ParkedBytes() + t.exchange.QueuedBytes() + t.output.Bytes() + t.calls.Bytes()))
}
