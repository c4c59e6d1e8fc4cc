package loading

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// HasTTL reports whether a state of a job may have a TTL. Remote functions declare their states only
// when they are called.
func HasTTL(job *functions.Job) bool {
	hasTTL := func(f functions.FunctionSpec) bool {
		return slices.ContainsFunc(f.States, func(s functions.StateSpec) bool { return s.Expires != nil })
	}
	return slices.ContainsFunc(job.Modules, func(m functions.Module) bool {
		return m.Remote() || m.Description != nil && slices.ContainsFunc(m.Description.Functions, hasTTL)
	})
}

// Span is the period in which the job first processed a message of a replay, in Unix milliseconds.
// Either end is 0 if it is unknown. It is the value of tags.Span.
type Span struct {
	From, Until int64
	CatchingUp  bool // the job was then reading a backlog, for which deadlines waited
}

const spanBytes = 8 + 8 + 1

// At returns the Span of a time that is known exactly.
func At(millis int64) Span { return Span{From: millis, Until: millis} }

// SpanIn returns the Span in the extensions of a message, and whether they have one.
func SpanIn(ext []byte) (Span, bool) {
	b := functions.Ext(ext, tags.Span)
	if len(b) != spanBytes {
		return Span{}, false
	}
	return Span{int64(binary.LittleEndian.Uint64(b)), int64(binary.LittleEndian.Uint64(b[8:])), b[16] == 1}, true
}

// Append adds the Span to extensions that have none.
func (s Span) Append(ext []byte) []byte {
	var b [spanBytes]byte
	if s.CatchingUp {
		b[16] = 1
	}
	binary.LittleEndian.PutUint64(b[:], uint64(s.From))
	binary.LittleEndian.PutUint64(b[8:], uint64(s.Until))
	return functions.AppendExt(ext, tags.Span, b[:])
}

// skewMillis is how far a producer's clock may be ahead.
const skewMillis = 60_000

// Earliest returns the earliest time in the Span at which a message with a timestamp can have been
// processed. A record is not read before it is written, but a timestamp after the Span proves nothing.
func (s Span) Earliest(timestamp int64) int64 {
	if timestamp > s.Until+skewMillis {
		return s.From
	}
	return max(s.From, min(timestamp, s.Until))
}
