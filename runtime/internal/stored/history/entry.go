// Package history has the stored form of a key's history: its last invocations, as an [Entry] each,
// and the [Head] that numbers them.
package history

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// Outcome says how an invocation ended, or what changed the key without one.
type Outcome string

// The last three are markers. Their entries have only a time and a version.
const (
	Succeeded Outcome = "succeeded"
	Failed    Outcome = "failed"
	Refused   Outcome = "refused"
	Edited    Outcome = "edited"
	Imported  Outcome = "imported"
	Restored  Outcome = "restored"
)

// Marker reports whether the key was changed outside an invocation.
func (o Outcome) Marker() bool { return o == Edited || o == Imported || o == Restored }

// Entry is an invocation or a marker.
//
// The Invocation's address, Sequence, Checkpoint, Downstream and Batch are not stored. Its States
// are those that changed.
type Entry struct {
	wire.Invocation
	Outcome Outcome
	Version uint64 // of the job

	// Failures counts the failed attempts of one message that the entry stands for. The Invocation is
	// the last of them, and FirstFailure is the time of the first.
	Failures     int
	FirstFailure time.Time

	// Skipped and Interrupted describe a gap before the entry. Skipped counts invocations that were
	// not recorded. Interrupted means that an unknown number may be missing, because history was off.
	Skipped     uint64
	Interrupted bool

	Replayed  bool // it ran during the replay after a restore
	Shortened bool // the size limit has cut its error or a log line
}

// AfterGap reports whether invocations may be missing between the previous entry and e.
func (e *Entry) AfterGap() bool { return e.Skipped > 0 || e.Interrupted }

// Cut reports whether the size limit has removed a part of e.
func (e *Entry) Cut() bool {
	cut := e.Omitted > 0 || e.Shortened
	e.EachPayload(func(p *wire.Payload) { cut = cut || p.Truncated })
	return cut
}

// EachPayload visits the input and the payloads of all states and effects.
func (e *Entry) EachPayload(visit func(*wire.Payload)) {
	each := func(payloads ...*wire.Payload) {
		for _, p := range payloads {
			if p != nil {
				visit(p)
			}
		}
	}
	visit(&e.Input)
	for _, s := range e.States {
		each(s.Entry, s.Before, s.After)
	}
	for _, effect := range e.Effects {
		each(effect.Key, effect.Value)
	}
}
