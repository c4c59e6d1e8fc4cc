package taskmanager

import (
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// advanceWatermarks passes the watermarks of a committed checkpoint, if it has any, to the tasks.
func (w *worker) advanceWatermarks(committed *checkpoint.EventTime) {
	if committed == nil {
		return
	}
	for _, t := range w.tasks {
		t.commands.Put(command{eventTime: committed})
	}
}

// tickEventTime detects idle partitions, and requests a checkpoint if the task is waiting for one.
func (t *task) tickEventTime() {
	if !t.clock.Enabled() {
		return
	}
	t.clock.Tick(!t.paused)
	if t.clock.Hurry() {
		t.worker.want(wire.Want{Now: true})
	}
}

// fireEventTimers fires a burst of each function's due event-time timers, under the rules of sendDue.
func (t *task) fireEventTimers() error {
	for _, e := range t.timers.Events() {
		earliest := e.Due()
		if watermark := t.scope.Watermark(e.Function); earliest <= watermark && (t.takesMessages() || t.roomForLate()) {
			t.keeper.KeepWatermark()
			if err := t.fire(e, watermark); err != nil {
				return err
			}
			t.lateAfter = t.queue.End()
		}
		if err := e.Prune(t.state, t.scope.Now); err != nil {
			return err
		}
		if e.Due() != earliest { // even a stale alarm was holding back later stages
			t.scope.Changed()
		}
	}
	return nil
}

// fire delivers some of a function's due event-time timers, and its waiting messages if it is ordered.
func (t *task) fire(e timers.EventIndex, watermark int64) error {
	if t.executor.Merges(e) {
		return t.executor.RunOrdered(e, 4*t.ingress.BatchLimit())
	}
	t.scope.Worked = true
	var room [timers.Burst]timers.Alarm
	_, err := t.executor.Fire(e.Index, e.Next(watermark, room[:]))
	return err
}

// reportWaiting adds the size of the waiting messages to p, which may be nil.
func (t *task) reportWaiting(p *wire.Progress) {
	if p == nil {
		return
	}
	p.Ordered = t.timers.WaitingBytes(t.state, t.scope.Watermark)
	if t.scope.Plan.HasOrdered && t.growth.gauge.Full() { // these may be waiting for room to wait in
		_, pending := t.Activity()
		p.Ordered += pending
	}
}
