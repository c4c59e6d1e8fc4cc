// Package values converts between JSON and typed values in the memory of a guest.
//
// Go code that scans bytes is about ten times slower in the sandbox than natively, so the guest
// describes the memory layout of its types and the host does the scanning. The result equals that
// of encoding/json. If the input is malformed or unusual, the host declines it and the guest runs
// encoding/json, which also produces every error message.
//
// Nothing in a layout is trusted: each access is checked against the guest's memory, and all work
// counts against a fuel budget. docs/internals/host-json.md specifies the protocol.
package values

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"math/bits"
	"unicode"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

var errLayout = errors.New("invalid type layout")

// layout is the parsed description of a type and of the types that it contains.
type layout struct {
	types    []valueType // the root is first
	pools    []pool
	patches  bool   // encoding can cause patches, so it uses the pools
	table    uint64 // address of the guest's copy of pools
	utc      uint64 // address of a time zone that equals UTC, or 0
	checks   uint64 // address of the check block, or 0
	runtime  uint64 // address of the runtime block, or 0
	guest    bool   // some type is always encoded by the guest
	flags    uint64
	state    bool // see abi.LayoutState
	extended bool
	recent   recentMemo
}

type valueType struct {
	kind, index, size uint64
	// The kind in each direction, which differs from kind if the type has methods for it.
	decodeAs, encodeAs uint64
	flags              uint64
	address            uint64 // of Go's type descriptor
	elem               *valueType
	pool               *pool  // of elements
	keys               *pool  // of a map's keys, or of the groups of a Go map
	count              uint64 // length of an array; 1 for a slice or map that can contain itself
	fields             []field
	exact, folded      map[string]int // indices of fields
	buckets            []int16        // by bucketOf: the index of the sole field plus 1, 0 for none, or -1 for several
	gaps               []gap          // by the index of the expected field; nil until needed
	goMap              *mapType
	dynamic            *anyTypes
	unchecked          bool      // it is the root of a layout with abi.LayoutUnchecked
	shape              *shape    // of a collection that can be memoized
	flat               *flatType // nil unless it has a shape
	// The last embedded pointer of this type, which a call that is short cannot store.
	last struct{ at, target uint64 }
}

// Values of decodeAs and encodeAs that are not kinds.
const (
	asText = abi.ValueNumber + 1 + iota
	asPointerMethod
	asSpecialField
)

// embedding is an embedded pointer on the way to a promoted field.
type embedding struct {
	offset uint64
	typ    *valueType
}

type field struct {
	typ                *valueType
	offset, flags      uint64
	decodeAs, encodeAs uint64 // those of typ, or asSpecialField
	// The field is omitted if the omitSize bytes at omitAt, relative to the struct, are zero.
	omitAt, omitSize uint64
	label            string // `"name":`
	shortText               // of label
	name             string
	zeroMask         string      // if not empty, the field is omitted if these bits of it are zero
	via              []embedding // offsets are relative to the target of the last one
}

const shortBytes = 16

// shortText is the first shortBytes of a text, which are compared and copied as two words.
type shortText struct{ words, mask [2]uint64 }

func shorten(s string) (t shortText) {
	for i := range min(len(s), shortBytes) {
		t.words[i/8] |= uint64(s[i]) << (i % 8 * 8)
		t.mask[i/8] |= 0xFF << (i % 8 * 8)
	}
	return t
}

// isAt reports whether s has the text at i. The capacity of s must be at least i+shortBytes.
func (t *shortText) isAt(s text, i int) bool {
	return wordAt(s, i)&t.mask[0] == t.words[0] && wordAt(s, i+8)&t.mask[1] == t.words[1]
}

// description reads the varints and names of a layout.
type description []byte

func (d *description) address() uint64 {
	v, n := binary.Uvarint(*d)
	require(n > 0)
	*d = (*d)[n:]
	return v
}

func (d *description) below(limit int) uint64 {
	v := d.address()
	require(v < uint64(limit))
	return v
}

func require(valid bool) {
	if !valid {
		panic(fault{errLayout})
	}
}

func (l *layout) readType(d *description) *valueType { return &l.types[d.below(len(l.types))] }
func (l *layout) readPool(d *description) *pool      { return &l.pools[d.below(len(l.pools))] }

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
		t.index, t.kind, t.size = uint64(i), d.below(abi.ValueNumber+1), d.number()
		t.elem, t.pool, t.keys, t.count = l.readType(&d), l.readPool(&d), l.readPool(&d), d.number()
		switch t.kind {
		case abi.ValueInt, abi.ValueUint, abi.ValueFloat:
			require(t.size == 4 || t.size == 8 || t.kind != abi.ValueFloat && (t.size == 1 || t.size == 2))
		case abi.ValueStruct:
			l.parseFields(t, &d)
		}
	}
	if l.extended = len(d) > 0; l.extended {
		l.parseExtension(&d)
	}
	for i := range l.types {
		l.resolve(&l.types[i])
	}
	for i := range l.types {
		for j := range l.types[i].fields {
			l.resolveField(&l.types[i].fields[j])
		}
	}
	l.patches = l.patches || l.guest
}

func (l *layout) parseExtension(d *description) {
	l.flags, l.runtime = d.number(), d.address()
	l.state = l.flags&abi.LayoutState != 0
	for i := range l.types {
		t := &l.types[i]
		t.flags, t.address = d.number(), d.address()
		switch t.kind {
		case abi.ValueGoMap:
			t.goMap = l.parseMap(t, d)
		case abi.ValueAny:
			t.dynamic = &anyTypes{l.readType(d), l.readType(d), l.readType(d), l.readType(d), l.readType(d)}
		}
		for j := range t.fields {
			f := &t.fields[j]
			f.zeroMask = string(d.name())
			for range d.below(maxDepth) {
				f.via = append(f.via, embedding{d.number(), l.readType(d)})
			}
		}
	}
	if len(*d) > 0 {
		l.checks, l.types[0].unchecked = d.address(), l.flags&abi.LayoutUnchecked != 0
	}
}

// resolve decides how a type is converted in each direction.
func (l *layout) resolve(t *valueType) {
	require((t.kind != abi.ValueGoMap || t.goMap != nil) && (t.kind != abi.ValueAny || t.dynamic != nil))
	t.decodeAs, t.encodeAs = t.kind, t.kind
	if t.flags&abi.TypeUnmarshalJSON != 0 {
		t.decodeAs = abi.ValueOpaque
	} else if t.flags&abi.TypeUnmarshalText != 0 {
		t.decodeAs = asText
	}
	if t.flags&abi.TypeMarshal != 0 {
		t.encodeAs = abi.ValueOpaque
	} else if t.flags&abi.TypeMarshalPointer != 0 {
		t.encodeAs = asPointerMethod
	}
	l.guest = l.guest || t.encodeAs == abi.ValueOpaque || t.encodeAs == abi.ValueMap
	l.patches = l.patches || t.encodeAs == asPointerMethod || t.kind == abi.ValueTime || t.kind == abi.ValueAny
}

func (l *layout) resolveField(f *field) {
	f.decodeAs, f.encodeAs = f.typ.decodeAs, f.typ.encodeAs
	if f.via != nil || f.flags&(abi.FieldQuoted|abi.FieldEncodeOnly) != 0 {
		f.decodeAs = asSpecialField
	}
	if f.via != nil || f.zeroMask != "" || f.flags&(abi.FieldQuoted|abi.FieldAskZero) != 0 {
		f.encodeAs = asSpecialField
	}
	l.patches = l.patches || f.flags&abi.FieldAskZero != 0
}

// bucketOf returns the same bucket for ASCII names that differ only in case.
func (t *valueType) bucketOf(name string) *int16 {
	h := len(name)
	if h > 0 {
		h += int(name[0]&31)*37 + int(name[h-1]&31)*11
	}
	return &t.buckets[h&(len(t.buckets)-1)]
}

func (l *layout) parseFields(t *valueType, d *description) {
	if t.count > abi.MaxStructFields {
		panic(fault{errLayout})
	}
	t.exact, t.folded = map[string]int{}, map[string]int{}
	t.buckets = make([]int16, 8<<bits.Len64(t.count))
	for i := range int(t.count) {
		f := field{typ: &l.types[d.below(len(l.types))], offset: d.number(), flags: d.number(), omitAt: d.number(), omitSize: d.below(9)}
		name := d.name()
		label, _ := json.Marshal(string(name)) // cannot fail for a string
		f.name = string(name)
		f.label = string(label) + ":"
		f.shortText = shorten(f.label)
		t.fields, t.exact[string(name)] = append(t.fields, f), i
		key := string(appendFolded(nil, name))
		if b := t.bucketOf(key); *b == 0 {
			*b = int16(i + 1)
		} else {
			*b = -1
		}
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
