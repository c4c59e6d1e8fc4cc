package jobmanager

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/internal/telemetry"
)

// epochTrace is the trace of the checkpoint in progress. It is a root span, because an epoch covers
// many messages. TaskManagers add their spans under it. The zero value is ready for use.
type epochTrace struct{ root trace.Span }

// begin opens the trace of an epoch, if it is one of those sampled, and returns its traceparent.
func (t *epochTrace) begin(ctx context.Context, tracing *telemetry.Tracing, job string, attempt uint64) (traceparent string) {
	t.end(0, "")
	if tracing == nil || !tracing.Begins() {
		return ""
	}
	t.root = tracing.Start(ctx, nil, "checkpoint", trace.WithAttributes(
		attribute.String("weir.job", job), attribute.Int64("weir.attempt", int64(attempt))))
	opened := telemetry.TraceOf(t.root)
	return string(opened.Traceparent())
}

// manifest adds the span of a manifest write that has just ended.
func (t *epochTrace) manifest(ctx context.Context, tracing *telemetry.Tracing, began time.Time) {
	if t.root == nil {
		return
	}
	parent := telemetry.TraceOf(t.root)
	tracing.Start(ctx, &parent, "manifest", trace.WithTimestamp(began)).End()
}

// end closes the trace with the checkpoint's number, or the reason why it failed.
func (t *epochTrace) end(number uint64, reason string) {
	if t.root == nil {
		return
	}
	if reason != "" {
		t.root.SetStatus(codes.Error, reason)
	}
	t.root.SetAttributes(attribute.Int64("weir.checkpoint", int64(number)))
	t.root.End()
	t.root = nil
}
