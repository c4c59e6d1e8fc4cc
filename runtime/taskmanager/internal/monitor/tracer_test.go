package monitor

import (
	"errors"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

func stored(id byte, sampled bool) []byte {
	c := telemetry.Context{Trace: functions.Trace{ID: [16]byte{id}, Span: [8]byte{1}}, Unsampled: !sampled}
	return c.Append(nil, 0)
}

// beginBatch opens a batch with one message for each of exts, all for one address.
func beginBatch(t *testing.T, exts ...[]byte) (*Tracer, *batch.Batch, *tracetest.SpanRecorder) {
	spans, b := tracetest.NewSpanRecorder(), new(batch.Batch)
	tracing := &telemetry.Tracing{Tracer: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")}
	s := NewTracer(tracing, &scope.Scope{Plan: &plan.Plan{Job: new(functions.Job), Functions: []plan.Function{{NameBytes: []byte("t/f")}}}})
	for _, ext := range exts {
		b.Add(&functions.Message{Key: []byte("k"), Ext: ext}, 1)
	}
	s.Start(t.Context())
	s.Begin(b)
	return s, b, spans
}

func TestARunStaysInItsTraceUnlessOnlyItsInputIsSampled(t *testing.T) {
	for i, c := range []struct {
		run, input []byte
		want       [3]int // trace, spans, links
	}{
		{stored(1, true), nil, [3]int{1, 1, 0}},
		{stored(1, true), stored(1, true), [3]int{1, 1, 0}},
		{stored(1, true), stored(2, true), [3]int{1, 2, 1}},
		{stored(1, true), stored(2, false), [3]int{1, 1, 0}},
		{stored(1, false), stored(2, false), [3]int{1, 0, 0}},
		{stored(1, false), stored(2, true), [3]int{2, 1, 0}},
		{nil, stored(2, true), [3]int{2, 1, 0}},
	} {
		s, b, spans := beginBatch(t, c.input)
		cause := b.Messages[0]
		s.Resume(&cause, &b.Messages[0], c.run)
		got := [3]int{int(s.Context(&cause).ID[0])}
		s.End()
		for _, span := range spans.Ended() {
			got[1], got[2] = got[1]+1, got[2]+len(span.Links())
		}
		if got != c.want {
			t.Errorf("case %d: got %v, want %v", i, got, c.want)
		}
	}
}

func TestALineNeverGetsTheTraceOfAnotherMessage(t *testing.T) {
	for _, sampled := range []bool{true, false} {
		s, b, _ := beginBatch(t, nil, stored(1, sampled))
		line := wire.Line{Function: "t/f", Key: []byte("k")}
		s.Log(&line)
		if splits := s.WantsSplit(b); line.TraceID != "" || splits != sampled {
			t.Errorf("sampled %v: the line has the trace %q, and WantsSplit is %v", sampled, line.TraceID, splits)
		}
	}
}

func TestAPublishSpanNamesATopicOnlyIfAllRecordsHaveIt(t *testing.T) {
	for topics, want := range map[string]string{"a a a": "a", "a b a": ""} {
		s, _, spans := beginBatch(t)
		var outbox [][]byte
		for topic := range strings.FieldsSeq(topics) {
			outbox = append(outbox, router.AppendEgress(nil, &router.EgressRecord{Topic: []byte(topic)}))
		}
		s.sending = []functions.Trace{{ID: [16]byte{1}, Span: [8]byte{1}}}
		s.Publish(outbox)(errors.New("refused"))
		got := map[string]string{}
		for _, a := range spans.Ended()[0].Attributes() {
			got[string(a.Key)] = a.Value.String()
		}
		if got["messaging.destination.name"] != want || got["messaging.batch.message_count"] != "3" || got["error.type"] == "" {
			t.Errorf("%s: attributes %v", topics, got)
		}
	}
}
