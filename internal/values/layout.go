// Package values converts between JSON and typed values in the memory of a guest.
//
// Go code that scans bytes is about ten times slower in the sandbox than natively, so the guest
// describes the memory layout of its types and the host does the scanning. The result equals that
// of encoding/json. If the input is malformed or unusual, the host declines it and the guest runs
// encoding/json, which also produces every error message.
//
// Nothing in a layout is trusted: each access is checked against the guest's memory, and all work
// counts against a fuel budget. docs/typed-values.md specifies the protocol.
package values

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"unicode"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

var errLayout = errors.New("invalid type layout")

// layout is the parsed description of a type and of the types that it contains.
type layout struct {
	types   []valueType // the root is first
	pools   []pool
	patches bool   // encoding can cause patches, so it uses the pools
	table   uint64 // address of the guest's copy of pools
	utc     uint64 // address of a time zone that equals UTC, or 0
}

type valueType struct {
	kind, index, size uint64
	elem              *valueType
	pool              *pool  // of elements
	keys              *pool  // of a map's keys
	count             uint64 // length of an array; 1 for a slice or map that can contain itself
	fields            []field
	exact, folded     map[string]int // indices of fields
}

type field struct {
	typ           *valueType
	offset, flags uint64
	// The field is omitted if the omitSize bytes at omitAt, relative to the struct, are zero.
	omitAt, omitSize uint64
	label            string // `"name":`
	// A label of up to shortBytes is compared and copied as two words. mask selects its bytes.
	words, mask [2]uint64
}

const shortBytes = 16

func (f *field) setLabel(label string) {
	f.label = label
	for i := range min(len(label), shortBytes) {
		f.words[i/8] |= uint64(label[i]) << (i % 8 * 8)
		f.mask[i/8] |= 0xFF << (i % 8 * 8)
	}
}

// description reads the varints and names of a layout.
type description []byte

func (d *description) below(limit int) uint64 {
	v, n := binary.Uvarint(*d)
	if n <= 0 || v >= uint64(limit) {
		panic(fault{errLayout})
	}
	*d = (*d)[n:]
	return v
}

func (d *description) number() uint64 { return d.below(math.MaxInt32) }

func (d *description) name() []byte {
	n := d.number()
	if n > uint64(len(*d)) {
		panic(fault{errLayout})
	}
	name := (*d)[:n]
	*d = (*d)[n:]
	return name
}

func (l *layout) parse(d description) {
	for i := range l.types {
		t := &l.types[i]
		t.index, t.kind, t.size = uint64(i), d.below(abi.ValueTime+1), d.number()
		t.elem = &l.types[d.below(len(l.types))]
		t.pool, t.keys = &l.pools[d.below(len(l.pools))], &l.pools[d.below(len(l.pools))]
		t.count = d.number()
		switch t.kind {
		case abi.ValueInt, abi.ValueUint, abi.ValueFloat:
			if t.size != 4 && t.size != 8 && (t.kind == abi.ValueFloat || t.size != 1 && t.size != 2) {
				panic(fault{errLayout})
			}
		case abi.ValueOpaque, abi.ValueMap, abi.ValueTime:
			l.patches = true
		case abi.ValueStruct:
			l.parseFields(t, &d)
		}
	}
}

func (l *layout) parseFields(t *valueType, d *description) {
	if t.count > abi.MaxStructFields {
		panic(fault{errLayout})
	}
	t.exact, t.folded = map[string]int{}, map[string]int{}
	for i := range int(t.count) {
		f := field{typ: &l.types[d.below(len(l.types))], offset: d.number(), flags: d.number(), omitAt: d.number(), omitSize: d.below(9)}
		name := d.name()
		label, _ := json.Marshal(string(name)) // cannot fail for a string
		f.setLabel(string(label) + ":")
		t.fields, t.exact[string(name)] = append(t.fields, f), i
		key := string(appendFolded(nil, name))
		if _, taken := t.folded[key]; !taken {
			t.folded[key] = i
		}
	}
}

// appendFolded appends a form of name that is equal for all names that differ only in case.
func appendFolded(b, name []byte) []byte {
	for _, r := range view(name) {
		least := r
		if r >= utf8.RuneSelf {
			for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
				least = min(least, other)
			}
		} else if 'a' <= r && r <= 'z' {
			least = r - 'a' + 'A'
		}
		b = utf8.AppendRune(b, least)
	}
	return b
}
