package jobmanager

import (
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// EventTimeView is a job's progress in event time, as of its last checkpoint.
type EventTimeView struct {
	Watermark time.Time            `json:"watermark,omitzero" doc:"Watermark of the ingresses. Absent until every partition has delivered a record or become idle."`
	Ended     bool                 `json:"ended,omitempty" doc:"True if the input has ended, so that all timers fire."`
	Slowest   string               `json:"slowest,omitempty" doc:"Partition that the watermark is waiting for."`
	Functions map[string]time.Time `json:"functions,omitempty" doc:"Watermark of each event-time function. It also waits for pending messages and upstream timers."`
	Reason    string               `json:"reason,omitempty" doc:"Why the watermark of the ingresses does not advance, such as idle input or an open transaction."`
	Waiting   map[string]string    `json:"waiting,omitempty" doc:"What each function that is behind that watermark is waiting for, such as calls to a service."`
	Late      uint64               `json:"late" doc:"Messages that reached an event-time function at or behind its watermark, in all attempts."`
	Outliers  uint64               `json:"outliers" doc:"Timestamps that the watermark ignored because they were too far ahead, in all attempts."`
}

// eventTimeView describes the watermarks of a checkpoint, or returns nil if it has none.
func eventTimeView(e *checkpoint.EventTime) *EventTimeView {
	if e == nil {
		return nil
	}
	view := &EventTimeView{Ended: e.Input == functions.EndOfTime, Slowest: e.Slowest, Functions: map[string]time.Time{}, Late: e.Late, Outliers: e.Outliers}
	view.Reason, view.Waiting = e.Reason, maps.Clone(e.Waiting)
	if e.Input != functions.NoWatermark {
		view.Watermark = time.UnixMilli(e.Input).UTC()
	}
	for function, watermark := range e.Watermarks {
		if watermark != functions.NoWatermark {
			view.Functions[function] = time.UnixMilli(watermark).UTC()
		}
	}
	return view
}

func (i *instruments) observeEventTime(o metric.Observer, job attribute.KeyValue, e *checkpoint.EventTime) {
	if e == nil {
		return
	}
	o.ObserveInt64(i.counts["weir.job.numLateRecords"], int64(e.Late), metric.WithAttributes(job))
	o.ObserveInt64(i.counts["weir.job.numOutlierTimestamps"], int64(e.Outliers), metric.WithAttributes(job))
	for function, watermark := range e.Watermarks {
		o.ObserveFloat64(i.gauges["weir.job.currentInputWatermark"], float64(max(watermark, 0))/1000, metric.WithAttributes(job, telemetry.Function.String(function)))
	}
}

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
