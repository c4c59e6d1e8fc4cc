package jobmanager

import (
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// stayAwakeForTimers withdraws the tasks' consent to sleep if the epoch has advanced the watermark,
// because they could not know which timers it makes due.
func stayAwakeForTimers(e *coordinator.Epoch, before, after *checkpoint.EventTime) {
	if e.Request.Final && after != nil && (before == nil || after.Input > before.Input || after.Proposed != nil) {
		for _, ack := range e.Acks {
			ack.Quiet = nil
		}
	}
}
