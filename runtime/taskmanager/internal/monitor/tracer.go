package monitor

import (
	"context"
	"encoding/binary"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// MaxLinks is the number of invocations that a publish span links to. The SDK drops any more.
	MaxLinks = 128
	// maxCauseAttribute limits the failure cause in a span. The dead letter has the full text.
	maxCauseAttribute = 256
)

// Span attributes follow OpenTelemetry's messaging conventions where possible. None contains a
// user's keys or values.
const (
	systemKey    = attribute.Key("messaging.system")
	operationKey = attribute.Key("messaging.operation.type")
	topicKey     = attribute.Key("messaging.destination.name")
	partitionKey = attribute.Key("messaging.destination.partition.id")
	offsetKey    = attribute.Key("messaging.kafka.offset")
	batchKey     = attribute.Key("messaging.batch.message_count")
	JobKey       = attribute.Key("weir.job")
	TaskKey      = attribute.Key("weir.task")
	functionKey  = attribute.Key("weir.function")
	attemptKey   = attribute.Key("weir.message.attempt")
	fuelKey      = attribute.Key("weir.message.fuel") // the batch's mean per message
	waitKey      = attribute.Key("weir.message.wait") // seconds until the batch was invoked
	EpochKey     = attribute.Key("weir.checkpoint")
	LaneKey      = attribute.Key("weir.lane")
)

// Tracer creates a span for each invocation of a sampled message, from the start of its wait until
// its effects are applied. A message is sampled if its extensions begin with a trace context, and
// the messages that it causes inherit the context. A Tracer belongs to the task's goroutine.
type Tracer struct {
	scope   *scope.Scope
	tracing *telemetry.Tracing
	start   func(parent *functions.Trace, name string, options ...trace.SpanStartOption) trace.Span
	gap     int // records until the next sampled one
	open    []invocationSpan
	links   []functions.Trace // invocations of this epoch with exactly-once output
	sending []functions.Trace // invocations with unsent at-least-once output
}

// invocationSpan is the span of one message in the current batch.
type invocationSpan struct {
	message *byte // address of its extensions, which identifies the message together with target
	target  uint16
	span    trace.Span
	trace   functions.Trace
}

// NewTracer returns a tracer for a task, or nil if tracing is nil.
func NewTracer(tracing *telemetry.Tracing, s *scope.Scope) *Tracer {
	if tracing == nil {
		return nil
	}
	return &Tracer{scope: s, tracing: tracing, gap: tracing.Gap()}
}

// Start sets the context of all spans. Call it before the first turn.
func (s *Tracer) Start(ctx context.Context) {
	if s != nil {
		s.start = func(parent *functions.Trace, name string, options ...trace.SpanStartOption) trace.Span {
			return s.tracing.Start(ctx, parent, name, options...)
		}
	}
}

// Sample appends a trace context to ext if the record's producer sampled it, or if it has no
// context and is picked here. s must not be nil.
func (s *Tracer) Sample(ext []byte, record *router.Record) []byte {
	s.gap--
	if len(record.Headers) == 0 && s.gap >= 0 {
		return ext
	}
	var parent functions.Trace
	var state string
	var sampled, known bool
	for _, h := range record.Headers {
		switch h.Key {
		case functions.HeaderTraceparent:
			parent, sampled, known = functions.ParseTraceparent(h.Value)
		case functions.HeaderTracestate:
			state = string(h.Value)
		}
	}
	parent = parent.WithState(state)
	if !known && s.gap < 0 {
		s.gap = s.tracing.Gap()
		sampled = true // the first invocation becomes the root span
	}
	if !sampled {
		return ext
	}
	return functions.AppendTrace(ext, &parent, time.Now().UnixMicro())
}

// Unsampled returns how many of the next n records without headers Sample would ignore.
func (s *Tracer) Unsampled(n int) int {
	if s == nil {
		return n
	}
	return min(max(s.gap, 0), n)
}

// Pass accounts for n unsampled records that bypassed Sample.
func (s *Tracer) Pass(n int) {
	if s != nil {
		s.gap -= n
	}
}

// Begin opens the spans of a batch. s must not be nil.
func (s *Tracer) Begin(b *batch.Batch) {
	for i := range b.Len {
		m := &b.Messages[i]
		if !functions.Traced(m.Ext) {
			continue
		}
		parent, since, _, ok := functions.TraceOf(m.Ext)
		if !ok {
			continue
		}
		span := s.invocation(m, b.Len, parent, time.UnixMicro(since))
		s.open = append(s.open, invocationSpan{message: &m.Ext[0], target: m.Target, span: span, trace: telemetry.TraceOf(span)})
	}
}

// invocation starts the span of one message.
func (s *Tracer) invocation(m *functions.Message, batchSize int, parent functions.Trace, since time.Time) trace.Span {
	function := s.scope.Plan.Functions[m.Target].Name.String()
	attributes := make([]attribute.KeyValue, 0, 11)
	attributes = append(attributes, JobKey.String(s.scope.Job), TaskKey.Int(s.scope.ID), functionKey.String(function),
		attemptKey.Int(int(m.Attempts)+1), waitKey.Float64(time.Since(since).Seconds()), batchKey.Int(batchSize))
	name, kind := "invoke "+function, trace.SpanKindInternal
	if v := abi.Coordinates(m.Ext); m.Kind == functions.KindIngress && len(v) >= 12 {
		le, topic := binary.LittleEndian, string(v[12:])
		name, kind = "process "+topic, trace.SpanKindConsumer
		attributes = append(attributes, systemKey.String("kafka"), operationKey.String("process"), topicKey.String(topic),
			partitionKey.Int(int(int32(le.Uint32(v)))), offsetKey.Int64(int64(le.Uint64(v[4:]))))
	}
	above := &parent
	if parent.ID == [16]byte{} {
		above = nil
	}
	return s.start(above, name, trace.WithTimestamp(since), trace.WithSpanKind(kind), trace.WithAttributes(attributes...))
}

// SetFuel records the fuel per message of the current batch.
func (s *Tracer) SetFuel(fuel int64) {
	if s == nil {
		return
	}
	for i := range s.open {
		s.open[i].span.SetAttributes(fuelKey.Int64(fuel))
	}
}

// End closes the spans that Begin opened.
func (s *Tracer) End() {
	for i := range s.open {
		s.open[i].span.End()
		s.open[i] = invocationSpan{}
	}
	s.open = s.open[:0]
}

// of is the span of a message of the batch, or nil.
func (s *Tracer) of(m *functions.Message) *invocationSpan {
	if !s.Active() || len(m.Ext) == 0 {
		return nil
	}
	for i := range s.open {
		if s.open[i].message == &m.Ext[0] && s.open[i].target == m.Target {
			return &s.open[i]
		}
	}
	return nil
}

// Active reports whether the current batch has a span.
func (s *Tracer) Active() bool { return s != nil && len(s.open) > 0 }

// Failed marks the span of a message that failed or must run again.
func (s *Tracer) Failed(m *functions.Message, cause string) {
	if open := s.of(m); open != nil {
		cause, _, _ = strings.Cut(cause, "\n")
		open.span.SetStatus(codes.Error, cause[:min(len(cause), maxCauseAttribute)])
	}
}

// Sent adds the trace context of m to the extensions of a message that m caused.
func (s *Tracer) Sent(m *functions.Message, ext []byte) []byte {
	open := s.of(m)
	if open == nil {
		return ext
	}
	return append(functions.AppendTrace(nil, &open.trace, time.Now().UnixMicro()), ext...)
}

// Emitted adds the trace context of m to a record's headers, unless that makes the record too
// large.
func (s *Tracer) Emitted(m *functions.Message, delivery functions.Delivery, record *router.EgressRecord, egress router.Egress) {
	open := s.of(m)
	if open == nil {
		return
	}
	traced := *record
	traced.Ext = functions.TraceHeaders(record.Ext, &open.trace)
	if egress.Check(&traced) == nil {
		record.Ext = traced.Ext
	}
	links := &s.links
	if delivery == functions.AtLeastOnce {
		links = &s.sending
	}
	if n := len(*links); n < MaxLinks && (n == 0 || (*links)[n-1] != open.trace) {
		*links = append(*links, open.trace)
	}
}

// TakeLinks returns and clears the epoch's sampled invocations with exactly-once output.
func (s *Tracer) TakeLinks() []functions.Trace {
	if s == nil {
		return nil
	}
	links := s.links
	s.links = nil
	return links
}

// Publish starts the span for sending at-least-once output. Any goroutine may call end.
func (s *Tracer) Publish() (end func()) {
	if s == nil || len(s.sending) == 0 {
		return func() {}
	}
	span := s.start(&s.sending[0], "publish", PublishOptions(s.sending, JobKey.String(s.scope.Job), TaskKey.Int(s.scope.ID))...)
	s.sending = nil
	return func() { span.End() }
}

// PublishOptions links a publish span to the invocations that produced the output.
func PublishOptions(links []functions.Trace, attributes ...attribute.KeyValue) []trace.SpanStartOption {
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(append(attributes, systemKey.String("kafka"), operationKey.String("send"))...),
	}
	for i := range links {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: telemetry.ContextOf(&links[i])}))
	}
	return options
}
