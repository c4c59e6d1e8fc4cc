package exporter

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestSpansThatAreNotTakenInTimeAreDroppedAndTold(t *testing.T) {
	var log bytes.Buffer
	exporter := tracetest.NewInMemoryExporter()
	queue := newSpanQueue(exporter, slog.New(slog.NewTextHandler(&log, nil)))
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(queue)).Tracer("test")
	for range maxSpans + 5 {
		_, span := tracer.Start(t.Context(), "span")
		span.End()
	}
	for range 2 { // what is sent is sent once
		if err := queue.ForceFlush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(exporter.GetSpans()); n != maxSpans || !strings.Contains(log.String(), "dropped=5") {
		t.Errorf("%d spans are sent of %d held; %s", n, maxSpans, &log)
	}
}

// endingExporter has the server end while it sends.
type endingExporter struct {
	*tracetest.InMemoryExporter
	end context.CancelFunc
}

func (e endingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e.end()
	if err := ctx.Err(); err != nil {
		return err
	}
	return e.InMemoryExporter.ExportSpans(ctx, spans)
}

func TestSpansThatAreOnTheirWayWhenAServerEndsAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		exporter := endingExporter{tracetest.NewInMemoryExporter(), end}
		queue := newSpanQueue(exporter, slog.New(slog.NewTextHandler(t.Output(), nil)))
		_, span := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(queue)).Tracer("test").Start(ctx, "span")
		span.End()
		queue.run(ctx)
		if n := len(exporter.GetSpans()); n != 1 {
			t.Errorf("%d spans are sent of one", n)
		}
	})
}
