package identity

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// maxTrail limits the bytes of a Trail. It loses its oldest addresses first.
const maxTrail = 1 << 10

// Trail is the value of tags.Trail: the keys through which the cause of a message or a call has passed.
// Any of them may be waiting for the result of that call.
//
// It is u8 1 if it is Late, and then u16 function, u16 length and key for each address, newest first.
type Trail []byte

// TrailIn returns a view of the Trail in a message's extensions, or nil.
func TrailIn(ext []byte) Trail { return functions.Ext(ext, tags.Trail) }

// Late reports whether the cause has waited for an operator, so that later input may have overtaken it.
func (t Trail) Late() bool { return len(t) > 0 && t[0] == 1 }

// AsLate returns a copy that is Late.
func (t Trail) AsLate() Trail { return append(Trail{1}, t[min(len(t), 1):]...) }

// All yields the function and the key of each address.
func (t Trail) All() iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for rest := t[min(len(t), 1):]; len(rest) >= 4; {
			end := 4 + int(binary.LittleEndian.Uint16(rest[2:]))
			if end > len(rest) || !yield(binary.LittleEndian.Uint16(rest), rest[4:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// Has reports whether any address has a key.
func (t Trail) Has(key []byte) bool {
	for _, k := range t.All() {
		if bytes.Equal(k, key) {
			return true
		}
	}
	return false
}

// Through returns the Trail of a message that leaves an address. It overwrites room.
func (t Trail) Through(room []byte, function uint16, key []byte) Trail {
	next := append(room[:0], 0)
	copy(next, t)
	add := func(function uint16, key []byte) {
		if len(next)+4+len(key) <= maxTrail {
			next = append(binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(next, function), uint16(len(key))), key...)
		}
	}
	add(function, key)
	for f, k := range t.All() {
		if f != function || !bytes.Equal(k, key) {
			add(f, k)
		}
	}
	return next
}

// Append adds the Trail, unless it is empty, to extensions that have none.
func (t Trail) Append(ext []byte) []byte {
	if len(t) == 0 {
		return ext
	}
	return functions.AppendExt(ext, tags.Trail, t)
}

// Replace returns a copy of ext with the Trail.
func (t Trail) Replace(ext []byte) []byte { return t.Append(Without(ext, tags.Trail)) }
