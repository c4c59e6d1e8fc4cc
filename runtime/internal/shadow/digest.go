package shadow

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

// Kind is a kind of outside effect.
type Kind string

// The effects that a fork records.
const (
	Output      Kind = "output"
	DeadLetters Kind = "dead-letters"
	Calls       Kind = "calls"
)

// Ingress stands in for the function of a record that was rejected before it reached one.
var Ingress = functions.TypeName{Namespace: "weir", Name: "ingress"}

// KindOf reports whether a state holds digests, and of which kind.
func KindOf(state string) (Kind, bool) {
	kind, ok := strings.CutPrefix(state, "~")
	return Kind(kind), ok
}

// WithDigests returns a savepoint's dictionary with states for the digests of its functions and the
// candidate's. Both forks extend the result, so they agree on these IDs.
func WithDigests(saved *functions.Dictionary, candidate *functions.Job) functions.Dictionary {
	d := *saved
	d.States = slices.Clone(d.States)
	for _, function := range append(saved.Extend(candidate).Functions, Ingress) {
		for _, kind := range []Kind{Output, DeadLetters, Calls} {
			d.States = append(d.States, functions.StateKey{Function: function, State: "~" + string(kind)})
		}
	}
	return d
}

// Digest summarizes the effects of one kind that an address has caused. It ignores their order,
// which varies between runs if the address has several sources.
type Digest struct {
	Count uint64
	Sum   uint64 // of the effects' hashes
	Last  string // describes the last effect
}

const digestHeader = 16

// Add appends later effects.
func (d *Digest) Add(later Digest) {
	d.Count, d.Sum, d.Last = d.Count+later.Count, d.Sum+later.Sum, later.Last
}

// Equal reports whether two digests summarize the same effects.
func (d *Digest) Equal(other Digest) bool { return d.Count == other.Count && d.Sum == other.Sum }

// Encode returns the stored form.
func (d *Digest) Encode() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, digestHeader+len(d.Last)), d.Count)
	return append(binary.LittleEndian.AppendUint64(b, d.Sum), d.Last...)
}

// DecodeDigest reverses Encode. An absent value is the empty digest.
func DecodeDigest(b []byte) Digest {
	if len(b) < digestHeader {
		return Digest{}
	}
	return Digest{Count: binary.LittleEndian.Uint64(b), Sum: binary.LittleEndian.Uint64(b[8:]), Last: string(b[digestHeader:])}
}
