package windows

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// origin is the value of functions.TagFiring: the firing that has caused a message, and what has
// happened on the message's way.
type origin struct {
	forwarding window.Forwarding
	timing     window.Action
	flags      uint8
	yields     uint8 // see maxYields
	function   uint16
	end        int64
	firstEnd   int64  // the lowest end that a growing session can have had; otherwise end
	revision   uint64 // orders the firings of a window
	digest     uint64 // of the window's contents
	writer     uint64 // hash of the last address that wrote state, or 0
	key        []byte
}

// Bits of origin.flags.
const (
	computed  = 1 << iota // a handler wrote state, and sent a number that it had not received
	untracked             // the message comes from a workflow or a key's own timer
	anyTiming             // early or late firings are known to reach the message's target
	inDoubt               // the message is only the timer of chains.review
)

const originHeader = 46

func (o *origin) appendExt(ext []byte) []byte {
	le := binary.LittleEndian
	b := le.AppendUint16(append(make([]byte, 0, 128), byte(o.forwarding), byte(o.timing), o.flags, o.yields), o.function)
	for _, n := range [...]uint64{uint64(o.end), uint64(o.firstEnd), o.revision, o.digest, o.writer} {
		b = le.AppendUint64(b, n)
	}
	return functions.AppendExt(ext, functions.TagFiring, append(b, o.key...))
}

// originOf returns the origin of a message. Its forwarding is window.Final if there is none.
func originOf(m *functions.Message) origin {
	b, le := functions.Ext(m.Ext, functions.TagFiring), binary.LittleEndian
	if len(b) <= originHeader || len(b) > originHeader+keyed.MaxKeyBytes { // a dead letter may have been edited
		return origin{}
	}
	return origin{
		forwarding: window.Forwarding(b[0]), timing: window.Action(b[1]), flags: b[2], yields: b[3], function: le.Uint16(b[4:]),
		end: int64(le.Uint64(b[6:])), firstEnd: int64(le.Uint64(b[14:])),
		revision: le.Uint64(b[22:]), digest: le.Uint64(b[30:]), writer: le.Uint64(b[38:]), key: b[originHeader:],
	}
}

// AppendOrigin appends the functions.TagFiring, if any, for a message or service call that m has caused.
func AppendOrigin(ext []byte, m *functions.Message, op *abi.Op, target uint16, wroteState bool) []byte {
	from := originOf(m)
	if from.forwarding == window.Final {
		return ext
	}
	if (op.Kind == abi.Later || op.Kind == abi.At) && target == m.Target && bytes.Equal(op.Key, m.Key) {
		// An address's own timer acts on state, and may set itself again indefinitely.
		if from.timing == window.OnTime || from.flags&untracked != 0 {
			return ext
		}
		from.flags |= untracked
	}
	if wroteState {
		from.writer = addressHash(m) | 1
		if hasNewNumber(m.Value, op.Value) {
			from.flags |= computed
		}
	}
	return from.appendExt(ext)
}

func addressHash(m *functions.Message) uint64 { return functions.Hash(m.Key) + uint64(m.Target)<<1 }

// maxComparedBytes limits the work of hasNewNumber for each sent message.
const maxComparedBytes = 4 << 10

// hasNewNumber reports whether out may have a number that in lacks. Only warnings depend on it.
func hasNewNumber(in, out []byte) bool {
	if bytes.Equal(in, out) {
		return false
	}
	if len(in)+len(out) > maxComparedBytes || !json.Valid(out) {
		return true
	}
	separates := func(r rune) bool { return (r < '0' || r > '9') && r != '-' }
	known := bytes.FieldsFunc(in, separates)
	for number := range bytes.FieldsFuncSeq(out, separates) {
		if !slices.ContainsFunc(known, func(k []byte) bool { return bytes.Equal(k, number) }) {
			return true
		}
	}
	return false
}

// maxRemembered limits each in-memory table of evidence for warnings. A full one starts over.
const maxRemembered = 4096

// RunOrigins remembers the workflow runs that an early or late firing has reached, so that a window
// can warn if it adds their messages. The values are extensions.
type RunOrigins map[uint64][]byte

// Note records an input of a run.
func (r RunOrigins) Note(m *functions.Message) {
	from := originOf(m)
	if from.timing == window.OnTime {
		return
	}
	if len(r) >= maxRemembered {
		clear(r)
	}
	from.flags |= untracked
	r[addressHash(m)] = from.appendExt(nil)
}

// Extend returns the extensions for a message from the run at the address of m.
func (r RunOrigins) Extend(ext []byte, m *functions.Message) []byte {
	if len(r) == 0 {
		return ext
	}
	return append(slices.Clip(ext), r[addressHash(m)]...)
}
