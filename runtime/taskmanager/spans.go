package taskmanager

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
)

// epochSpan begins a span of a worker's part in an epoch that is traced; what it returns ends it.
func (w *worker) epochSpan(ctx context.Context, e *epoch, name string) (end func()) {
	if e.trace == nil {
		return func() {}
	}
	span := w.config.Tracing.Start(ctx, e.trace, name, trace.WithAttributes(monitor.JobKey.String(w.job)))
	return func() { span.End() }
}

// traceSeals makes the spans of the pauses that an epoch took its tasks.
func (w *worker) traceSeals(ctx context.Context, e *epoch) {
	if e.trace == nil {
		return
	}
	for _, s := range e.snapshots {
		span := w.config.Tracing.Start(ctx, e.trace, "seal", trace.WithTimestamp(s.began), trace.WithAttributes(monitor.JobKey.String(w.job), monitor.TaskKey.Int(s.task)))
		span.End(trace.WithTimestamp(s.began.Add(s.sealing)))
	}
}

// traceOf is the context that a trigger brings, or nil: with telemetry that is off nothing is traced.
func (w *worker) traceOf(header string) *functions.Trace {
	parent, sampled, ok := functions.ParseTraceparent([]byte(header))
	if !ok || !sampled || w.config.Tracing == nil {
		return nil
	}
	return &parent
}
