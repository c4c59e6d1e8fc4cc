package telemetry

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/functions"
)

const (
	headerBaggage = "baggage"
	// maxBaggageBytes is the size that W3C Baggage requires to be propagated.
	maxBaggageBytes = 8192
)

// Context is the trace context of a message, a pending call or a workflow run. If its ID is zero, the
// next span starts a trace.
//
// It is stored as up to four leading extensions with functions.TagTrace: an empty one if it is
// unsampled, that of functions.AppendTrace, the baggage, and an empty one if it has the random flag.
// Releases before 0.6.0 read only the first, and ignore an empty one, so they never take an unsampled
// context for a sampled one. Release 0.6.0 ignores what follows the baggage.
type Context struct {
	functions.Trace
	Unsampled bool
	Baggage   string
}

// Carrier collects the trace headers of a request or a record.
type Carrier struct{ parent, state, baggage string }

// Add takes a header with a lower-case name, and ignores all but the trace headers.
func (h *Carrier) Add(name string, value []byte) {
	switch name {
	case functions.HeaderTraceparent:
		h.parent = string(value)
	case functions.HeaderTracestate:
		h.state = joinList(h.state, value)
	case headerBaggage:
		h.baggage = joinList(h.baggage, value)
	}
}

func joinList(list string, item []byte) string {
	if len(list) > maxBaggageBytes { // it is dropped anyway
		return list
	}
	return strings.TrimPrefix(list+","+string(item), ",")
}

// Context reports whether there was a valid traceparent. It drops a tracestate or baggage that is too
// long, or that would make an HTTP request invalid.
func (h *Carrier) Context(withBaggage bool) (c Context, ok bool) {
	parent, sampled, ok := functions.ParseTraceparent([]byte(h.parent))
	c.Trace, c.Unsampled = parent, ok && !sampled
	if ok && h.state != "" && functions.CheckHeader(functions.HeaderTracestate, h.state) == nil {
		c.Trace = parent.WithState(h.state)
	}
	if withBaggage && h.baggage != "" && len(h.baggage) <= maxBaggageBytes && functions.CheckHeader(headerBaggage, h.baggage) == nil {
		c.Baggage = h.baggage
	}
	return c, ok
}

// Headers returns the headers to add to those that a function has set in ext. A function's own
// traceparent or baggage takes precedence.
func (c *Context) Headers(ext []byte) (added [][2]string) {
	lacks := func(wanted string) bool {
		for name := range functions.HTTPHeaders(ext) {
			if strings.EqualFold(string(name), wanted) {
				return false
			}
		}
		return true
	}
	if lacks(functions.HeaderTraceparent) {
		parent := c.Traceparent()
		if c.Unsampled {
			parent[len(parent)-1]-- // 1 becomes 0, and 3 becomes 2
		}
		added = append(added, [2]string{functions.HeaderTraceparent, string(parent)})
		if c.State != "" && lacks(functions.HeaderTracestate) {
			added = append(added, [2]string{functions.HeaderTracestate, c.State})
		}
	}
	if c.Baggage != "" && lacks(headerBaggage) {
		added = append(added, [2]string{headerBaggage, c.Baggage})
	}
	return added
}

// Append appends the stored form. since is when its message began to wait, in Unix microseconds.
func (c *Context) Append(b []byte, since int64) []byte {
	if c.Unsampled {
		b = functions.AppendExt(b, functions.TagTrace, nil)
	}
	b = functions.AppendTrace(b, &c.Trace, since)
	if c.Baggage != "" || c.Random {
		b = functions.AppendExt(b, functions.TagTrace, []byte(c.Baggage))
	}
	if c.Random {
		b = functions.AppendExt(b, functions.TagTrace, nil)
	}
	return b
}

// ContextIn reads the context at the start of ext.
func ContextIn(ext []byte) (c Context, since int64, ok bool) {
	c.Trace, since, ext, ok = functions.TraceOf(ext)
	if !ok {
		c.Trace, since, ext, ok = functions.TraceOf(ext)
		c.Unsampled = ok
	}
	if ok && functions.Traced(ext) {
		c.Baggage = string(functions.Ext(ext, functions.TagTrace))
		_, _, ext, _ = functions.TraceOf(ext) // skips the baggage
		c.Random = functions.Traced(ext)
	}
	return c, since, ok
}

// Valid reports whether c belongs to a trace.
func (c *Context) Valid() bool { return c.ID != [16]byte{} }

// Incoming returns the context of a request or a record, as Carrier.Context does. It marks the
// share Skip of sampled contexts as unsampled.
func (t *Tracing) Incoming(h *Carrier) (c Context, ok bool) {
	c, ok = h.Context(t.Baggage)
	// Every job and process decides alike for one trace. The ID is hashed, because the caller's
	// sampler may have selected it by the same bits.
	if ok && !c.Unsampled && t.Skip > 0 {
		sum := sha256.Sum256(c.ID[:])
		c.Unsampled = float64(binary.BigEndian.Uint32(sum[:])) < t.Skip*(1<<32)
	}
	return c, ok
}

// Child starts a span under a sampled context, and changes c to the context of that span.
func (t *Tracing) Child(ctx context.Context, c *Context, name string, options ...trace.SpanStartOption) trace.Span {
	var parent *functions.Trace
	if c.Valid() {
		parent = &c.Trace
	}
	span := t.Start(ctx, parent, name, options...)
	c.Trace = TraceOf(span)
	return span
}
