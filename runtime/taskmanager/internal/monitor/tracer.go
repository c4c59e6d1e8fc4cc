package monitor

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/log"
	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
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
	nameKey      = attribute.Key("messaging.operation.name")
	errorKey     = attribute.Key("error.type")
	topicKey     = attribute.Key("messaging.destination.name")
	partitionKey = attribute.Key("messaging.destination.partition.id")
	offsetKey    = attribute.Key("messaging.kafka.offset")
	batchKey     = attribute.Key("messaging.batch.message_count")
	JobKey       = attribute.Key("weir.job")
	TaskKey      = attribute.Key("weir.task")
	functionKey  = attribute.Key("weir.function")
	attemptKey   = attribute.Key("weir.message.attempt")
	fuelKey      = attribute.Key("weir.message.fuel") // the batch's mean per message
	batchSizeKey = attribute.Key("weir.message.batch_size")
	waitKey      = attribute.Key("weir.message.wait") // seconds until the batch was invoked
	EpochKey     = attribute.Key("weir.checkpoint")
	LaneKey      = attribute.Key("weir.lane")
)

// Tracer creates a span for each invocation of a sampled message, from the start of its wait until
// its effects are applied. The messages, calls and records that it causes inherit its context, even
// if that is unsampled. A Tracer belongs to the task's goroutine, except for Log.
type Tracer struct {
	scope   *scope.Scope
	tracing *telemetry.Tracing
	start   func(c *telemetry.Context, name string, options ...trace.SpanStartOption) trace.Span
	gap     int               // records until the next sampled one
	inBatch bool              // between Begin and End
	links   []functions.Trace // invocations of this epoch with exactly-once output
	sending []functions.Trace // invocations with unsent at-least-once output

	conventional bool // the job has rules.ConventionalTraces

	logs         log.Logger   // nil if they are not exported
	silentSplits atomic.Int32 // see maxSilentSplits

	mu   sync.Mutex // held to change open, and by Log to read it
	open []invocationSpan
}

// invocationSpan is the span of one message in the current batch.
type invocationSpan struct {
	message *byte // address of its extensions, which identifies the message together with target
	target  uint16
	span    trace.Span // nil if it is unsampled
	trace   telemetry.Context

	function, key []byte
	shared        bool // the batch has other messages for this address
}

// NewTracer returns a tracer for a task, or nil if tracing is nil.
func NewTracer(tracing *telemetry.Tracing, s *scope.Scope) *Tracer {
	if tracing == nil {
		return nil
	}
	t := &Tracer{scope: s, tracing: tracing, gap: tracing.Gap(), conventional: rules.ConventionalTraces.In(s.Plan.Job)}
	if s.Plan.Shadow == nil {
		t.logs = tracing.Logs
	}
	return t
}

// Start sets the context of all spans. Call it before the first turn.
func (s *Tracer) Start(ctx context.Context) {
	if s != nil {
		s.start = func(c *telemetry.Context, name string, options ...trace.SpanStartOption) trace.Span {
			return s.tracing.Child(ctx, c, name, options...)
		}
	}
}

// Sample appends a trace context to ext if the record has one, or is picked here. s must not be nil.
func (s *Tracer) Sample(ext []byte, record *router.Record) []byte {
	s.gap--
	if len(record.Headers) == 0 && s.gap >= 0 {
		return ext
	}
	var carrier telemetry.Carrier
	for _, h := range record.Headers {
		carrier.Add(h.Key, h.Value)
	}
	c, known := s.tracing.Incoming(&carrier)
	if !known {
		if s.gap >= 0 {
			return ext
		}
		s.gap = s.tracing.Gap() // the first invocation becomes the root span
	}
	return c.Append(ext, time.Now().UnixMicro())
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
	s.inBatch = true
	for i := range b.Len {
		if functions.Traced(b.Messages[i].Ext) {
			s.openAll(b)
			return
		}
	}
}

func (s *Tracer) openAll(b *batch.Batch) {
	for _, g := range b.Groups[:b.NumGroups] {
		for at := g.First; at >= 0; at = b.Next[at] {
			m := &b.Messages[at]
			if c, since, ok := telemetry.ContextIn(m.Ext); ok {
				open := s.invocation(m, b.Len, c, time.UnixMicro(since))
				open.shared = g.Count > 1
				s.add(m, open)
			}
		}
	}
}

func (s *Tracer) add(m *functions.Message, open invocationSpan) {
	open.message, open.target, open.function, open.key = &m.Ext[0], m.Target, s.scope.Plan.Functions[m.Target].NameBytes, m.Key
	s.filter(&open.trace)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = append(s.open, open)
}

// filter drops baggage that was stored before it was turned off, and the random flag in a job that
// does not pass it on.
func (s *Tracer) filter(c *telemetry.Context) {
	c.Random = c.Random && s.conventional
	if !s.tracing.Baggage {
		c.Baggage = ""
	}
}

// Resume gives cause, which stands for the effects of a workflow run, the context that the run has
// stored. The run follows its input instead if it has none, or if only the input is sampled.
func (s *Tracer) Resume(cause, input *functions.Message, stored []byte) {
	if s == nil || !s.inBatch {
		return
	}
	var open invocationSpan
	run, _, kept := telemetry.ContextIn(stored)
	switch own := s.of(input); {
	case own != nil && (!kept || own.trace.ID == run.ID || run.Unsampled && own.span != nil):
		open.span, open.trace = own.span, own.trace
	case kept:
		open = s.invocation(cause, 1, run, time.Now())
		if own != nil && own.span != nil {
			open.span.AddLink(trace.Link{SpanContext: own.span.SpanContext()})
		}
	default:
		return
	}
	cause.Ext = append(open.trace.Append(nil, 0), identity.Without(cause.Ext, functions.TagTrace)...)
	s.add(cause, open)
}

// invocation starts the span of one message, if it is sampled.
func (s *Tracer) invocation(m *functions.Message, batchSize int, parent telemetry.Context, since time.Time) invocationSpan {
	if parent.Unsampled {
		return invocationSpan{trace: parent}
	}
	function := s.scope.Plan.Functions[m.Target].Name.String()
	size := batchKey
	if s.conventional { // the conventions reserve batchKey for spans that cover a batch
		size = batchSizeKey
	}
	attributes := make([]attribute.KeyValue, 0, 12)
	attributes = append(attributes, JobKey.String(s.scope.Job), TaskKey.Int(s.scope.ID), functionKey.String(function),
		attemptKey.Int(int(m.Attempts)+1), waitKey.Float64(time.Since(since).Seconds()), size.Int(batchSize))
	name, kind := "invoke "+function, trace.SpanKindInternal
	if v := abi.Coordinates(m.Ext); m.Kind == functions.KindIngress && len(v) >= 12 {
		le, topic := binary.LittleEndian, string(v[12:])
		partition := partitionKey.Int(int(int32(le.Uint32(v))))
		if s.conventional {
			partition = partitionKey.String(strconv.FormatInt(partition.Value.AsInt64(), 10))
		}
		name, kind = "process "+topic, trace.SpanKindConsumer
		attributes = append(attributes, systemKey.String("kafka"), operationKey.String("process"), nameKey.String("process"), topicKey.String(topic),
			partition, offsetKey.Int64(int64(le.Uint64(v[4:]))))
	}
	c := parent // a copy, so that an unsampled context does not escape
	span := s.start(&c, name, trace.WithTimestamp(since), trace.WithSpanKind(kind), trace.WithAttributes(attributes...))
	return invocationSpan{span: span, trace: c}
}

// SetFuel records the fuel per message of the current batch.
func (s *Tracer) SetFuel(fuel int64) {
	if s == nil {
		return
	}
	for i := range s.open {
		if span := s.open[i].span; span != nil {
			span.SetAttributes(fuelKey.Int64(fuel))
		}
	}
}

// End closes the spans that Begin opened.
func (s *Tracer) End() {
	s.inBatch = false
	if len(s.open) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.open {
		if span := s.open[i].span; span != nil {
			span.End()
		}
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

// Active reports whether the current batch has a trace context.
func (s *Tracer) Active() bool { return s != nil && len(s.open) > 0 }

// Failed marks the span of a message that failed or must run again.
func (s *Tracer) Failed(m *functions.Message, cause string) {
	if open := s.of(m); open != nil && open.span != nil {
		setFailed(open.span, cause)
	}
}

func setFailed(span trace.Span, cause string) {
	cause, _, _ = strings.Cut(cause, "\n")
	span.SetAttributes(errorKey.String("_OTHER"))
	span.SetStatus(codes.Error, validText(cause[:min(len(cause), maxCauseAttribute)]))
}

// Context returns the context that the effects of m inherit, or the zero value.
func (s *Tracer) Context(m *functions.Message) (c telemetry.Context) {
	if open := s.of(m); open != nil {
		return open.trace
	}
	return c
}

// Sent adds the trace context of m to the extensions of a message that m caused.
func (s *Tracer) Sent(m *functions.Message, ext []byte) []byte {
	open := s.of(m)
	if open == nil {
		return ext
	}
	return append(open.trace.Append(nil, time.Now().UnixMicro()), ext...)
}

// Emitted adds the trace context of m to a record's headers, unless that makes the record too
// large. Only a sampled context replaces the function's own.
func (s *Tracer) Emitted(m *functions.Message, delivery functions.Delivery, record *router.EgressRecord, egress router.Egress) {
	open := s.of(m)
	if open == nil {
		return
	}
	traced := *record
	traced.Ext = slices.Clip(record.Ext)
	if open.span != nil {
		traced.Ext = functions.TraceHeaders(record.Ext, &open.trace.Trace)
	}
	for _, h := range open.trace.Headers(traced.Ext) {
		traced.Ext = abi.AppendHeader(traced.Ext, h[0], h[1])
	}
	if egress.Check(&traced) == nil {
		record.Ext = traced.Ext
	}
	links := &s.links
	if delivery == functions.AtLeastOnce {
		links = &s.sending
	}
	if n := len(*links); open.span != nil && n < MaxLinks && (n == 0 || (*links)[n-1] != open.trace.Trace) {
		*links = append(*links, open.trace.Trace)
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
func (s *Tracer) Publish(outbox [][]byte) (end func(error)) {
	if s == nil || len(s.sending) == 0 {
		return func(error) {}
	}
	span := s.start(&telemetry.Context{Trace: s.sending[0]}, "publish", PublishOptions(s.sending, outbox, JobKey.String(s.scope.Job), TaskKey.Int(s.scope.ID))...)
	s.sending = nil
	return func(err error) { EndPublish(span, err) }
}

// PublishOptions describes the output of a publish span, and links it to the invocations that
// produced it.
func PublishOptions(links []functions.Trace, outbox [][]byte, attributes ...attribute.KeyValue) []trace.SpanStartOption {
	attributes = append(attributes, systemKey.String("kafka"), operationKey.String("send"), nameKey.String("publish"))
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(append(attributes, outboxAttributes(outbox)...)...),
	}
	for i := range links {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: telemetry.ContextOf(&links[i])}))
	}
	return options
}

// outboxAttributes counts the records. By the conventions, a batch has a destination only if all of
// its records have the same one.
func outboxAttributes(outbox [][]byte) []attribute.KeyValue {
	var record router.EgressRecord
	var topic []byte
	count := 0
	for _, chunk := range outbox {
		for len(chunk) > 0 {
			size, err := router.ParseEgress(chunk, &record)
			if err != nil { // the egress reports it
				return nil
			}
			if count == 0 {
				topic = record.Topic
			} else if !bytes.Equal(topic, record.Topic) {
				topic = nil
			}
			chunk, count = chunk[size:], count+1
		}
	}
	if len(topic) == 0 {
		return []attribute.KeyValue{batchKey.Int(count)}
	}
	return []attribute.KeyValue{batchKey.Int(count), topicKey.String(validText(string(topic)))}
}

// EndPublish ends a publish span with its outcome.
func EndPublish(span trace.Span, err error) {
	if err != nil {
		setFailed(span, err.Error())
	}
	span.End()
}
