// Package identity names each message of a job that keeps its input, so that a replay gives service
// calls their earlier idempotency keys, and workflow runs their earlier seeds.
//
// An input is identified by its tags.Origin, and a record also by its coordinates. Any other message
// has an ID in that tag, which derives from its cause, its destination and its ordinal among the
// cause's messages to that destination. So other effects and the contents of messages do not affect it.
//
// A request with an Idempotency-Key also has a shared ID, which its retries have too, and from which its
// effects derive. At most one of them has effects, unless a backup has lost it. The shared ID follows the
// request's own origin, or is the whole origin if the input log does not keep the request.
//
// Two invocations must never share an ID, because a service would drop the second one's calls. If in
// doubt, omit the tag: the ID is then random. Services store the keys, so no derivation may change.
package identity

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/sdk/abi"
)

// ID is not secret. Its length distinguishes it from the origin of an input.
type ID [20]byte

// Of returns the ID of a message, which covers its key. The targets of one record share it.
func Of(m *functions.Message) (id ID) {
	origin := functions.Ext(m.Ext, tags.Origin)
	if len(origin) == len(id) || len(origin) == 2*len(id) {
		return ID(origin)
	}
	if at := abi.Coordinates(m.Ext); len(origin) > 0 && (at != nil || m.Kind == functions.KindRequest) {
		return id.With("input", origin, at, m.Key)
	}
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// Known reports whether Of returns the same ID each time, instead of a random one.
func Known(m *functions.Message) bool {
	origin := functions.Ext(m.Ext, tags.Origin)
	return len(origin) == len(ID{}) || len(origin) == 2*len(ID{}) ||
		len(origin) > 0 && (m.Kind == functions.KindRequest || abi.Coordinates(m.Ext) != nil)
}

// inputBytes is the size of an input's own origin.
const inputBytes = 16

// shared returns the shared ID that follows the origin of m, or nil.
func shared(m *functions.Message) []byte {
	origin := functions.Ext(m.Ext, tags.Origin)
	if own := len(origin) - len(ID{}); own == inputBytes || own == len(ID{}) {
		return origin[own:]
	}
	return nil
}

// Cause returns the ID from which the effects of m derive.
func Cause(m *functions.Message) ID {
	if id := shared(m); id != nil {
		return ID(id)
	}
	return Of(m)
}

// Origin returns an origin that gives any message the ID and the Cause of m.
func Origin(m *functions.Message) []byte {
	id := Of(m)
	return append(id[:], shared(m)...)
}

// With derives an ID. Each use has a purpose of its own.
func (id ID) With(purpose string, parts ...[]byte) ID {
	b := append(append(append(make([]byte, 0, 256), id[:]...), purpose...), 0)
	for _, part := range parts {
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
	}
	sum := sha256.Sum256(b)
	return ID(sum[:])
}

// At derives an ID from numbers.
func (id ID) At(numbers ...int64) ID {
	b := make([]byte, 0, 64)
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return id.With("at", b)
}

// Sign returns 32 bytes that are unpredictable without the job's secret.
func (id ID) Sign(secret []byte) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write(id[:])
	return mac.Sum(nil)
}

// Append adds the ID to extensions that have no origin.
func (id ID) Append(ext []byte) []byte { return functions.AppendExt(ext, tags.Origin, id[:]) }

// Replace returns a copy of ext with the ID as its origin.
func (id ID) Replace(ext []byte) []byte { return id.Append(Without(ext, tags.Origin)) }

// Without returns a copy of ext that lacks a tag.
func Without(ext []byte, omitted functions.Tag) []byte {
	kept := make([]byte, 0, len(ext)+32)
	for tag, value := range functions.Exts(ext) {
		if tag != omitted {
			kept = functions.AppendExt(kept, tag, value)
		}
	}
	return kept
}

// IsQuiet reports whether ext has tags.Quiet.
func IsQuiet(ext []byte) bool { return functions.Ext(ext, tags.Quiet) != nil }

// Inherit appends tags.Quiet and tags.Era to ext if the extensions of its cause have them.
func Inherit(ext, cause []byte) []byte {
	if IsQuiet(cause) {
		ext = functions.AppendExt(ext, tags.Quiet, nil)
	}
	return InheritEra(ext, cause)
}

// Ordinals distinguishes equal effects of one cause. The zero value is ready to use.
type Ordinals struct{ seen map[ID]int64 }

// Next returns the ID for the next occurrence of id, which is id itself the first time.
func (o *Ordinals) Next(id ID) ID {
	if o.seen == nil {
		o.seen = map[ID]int64{}
	}
	n := o.seen[id]
	o.seen[id] = n + 1
	if n == 0 {
		return id
	}
	return id.With("again").At(n)
}

// Len returns the number of distinct IDs since the last Reset.
func (o *Ordinals) Len() int { return len(o.seen) }

// Reset forgets all occurrences. No cause may have effects both before and after it.
func (o *Ordinals) Reset() {
	if len(o.seen) > 1024 {
		o.seen = nil // clearing a large map stays slow
	} else if len(o.seen) > 0 {
		clear(o.seen)
	}
}
