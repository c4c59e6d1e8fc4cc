package jobmanager

import (
	"slices"

	"github.com/weir-run/weir/functions"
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

// resumeEventTime returns the watermarks with which an attempt starts. If a job continues on
// unbounded input after its bounded input has ended, they restart from those of the partitions.
// Otherwise every further record would be late.
func resumeEventTime(e *checkpoint.EventTime, job *functions.Job) *checkpoint.EventTime {
	unbounded := func(in functions.Ingress) bool {
		return in.Bounded == nil && in.Watermark.Strategy != functions.WatermarkNone
	}
	if e == nil || e.Input != functions.EndOfTime || !slices.ContainsFunc(job.Ingresses, unbounded) {
		return e
	}
	return &checkpoint.EventTime{Input: functions.NoWatermark, Senders: e.Senders, Late: e.Late, Outliers: e.Outliers}
}
