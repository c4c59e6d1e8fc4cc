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
			var room [timers.Burst]timers.Alarm
			if _, err := t.executor.Fire(e.Index, e.Next(watermark, room[:])); err != nil {
				return err
			}
			t.scope.Worked, t.lateAfter = true, t.queue.End()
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
