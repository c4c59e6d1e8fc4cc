//go:build !go1.28 && (go1.27 || !goexperiment.jsonv2) && !tinygo

package hostjson

import (
	"math"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	// MaxCopyBytes limits each slice and string of a copy, so that copies add little to a module's memory.
	MaxCopyBytes = 256 << 10
	// maxTypeBytes limits the size of a type, because every element of an array gets its own leaves.
	maxTypeBytes = 8 << 10
	// textChunk is the size of the blocks that copied strings share. One string keeps its block alive.
	textChunk = 512
	// sliceChunk is the same for small slices, whose allocation would cost more than their copy.
	sliceChunk = 4 << 10
)

// Copier replaces encoding a value and decoding it again with a copy. It exists only for types that
// JSON can keep exactly: booleans, integers, float64, strings, times, arrays and structs of those, and
// slices whose elements have no slices. It refuses the values that JSON would refuse or change. Each
// goroutine needs its own Clone.
type Copier struct {
	leaves
	slices []sliceLeaf
	text   []byte // the rest of the current block for strings
}

// leaves has the offsets of the parts of a type that need more than an assignment.
type leaves struct{ strings, floats, times []uintptr }

type sliceLeaf struct {
	leaves         // of an element
	at, size       uintptr
	element        unsafe.Pointer // its type descriptor
	omittedIfEmpty bool           // so it would decode as nil
	free           sliceWords     // the rest of the current block for small slices
}

type sliceWords struct {
	data     unsafe.Pointer
	len, cap int
}

// CopierFor returns the Copier of T, or nil.
func CopierFor[T any]() *Copier { return newCopier(reflect.TypeFor[T]()) }

func newCopier(t reflect.Type) *Copier {
	var nodes []node
	if Available() {
		nodes = codecOf(t).nodes
	} else {
		nodes = describe(t).nodes
	}
	c := new(Copier)
	if !c.add(nodes, &field{}, 0, &c.leaves) {
		return nil
	}
	return c
}

// Clone returns a Copier with its own memory. c must not have been used.
func (c *Copier) Clone() Copier { return Copier{leaves: c.leaves, slices: slices.Clone(c.slices)} }

// Release drops the blocks for slices, whose dead elements keep their strings alive.
func (c *Copier) Release() {
	for i := range c.slices {
		c.slices[i].free = sliceWords{}
	}
}

// add lists the leaves of a field at an offset, and reports whether its type can be copied.
func (c *Copier) add(nodes []node, f *field, at uintptr, to *leaves) bool {
	n := &nodes[f.node]
	if n.typ.Size() > maxTypeBytes || n.methods != nil && n.kind != abi.ValueTime {
		return false
	}
	switch n.kind {
	case abi.ValueBool, abi.ValueInt, abi.ValueUint:
	case abi.ValueFloat:
		to.floats = append(to.floats, at)
		return n.typ.Kind() == reflect.Float64
	case abi.ValueString:
		to.strings = append(to.strings, at)
	case abi.ValueTime:
		to.times = append(to.times, at)
	case abi.ValueArray:
		for i := range uintptr(n.typ.Len()) {
			if !c.add(nodes, &field{node: n.elem}, at+i*n.typ.Elem().Size(), to) {
				return false
			}
		}
	case abi.ValueSlice:
		element := n.typ.Elem()
		s := sliceLeaf{at: at, size: element.Size(), element: (*iface)(unsafe.Pointer(&element)).data, omittedIfEmpty: f.omitAt != 0}
		if to != &c.leaves || s.size == 0 || !c.add(nodes, &field{node: n.elem}, 0, &s.leaves) {
			return false
		}
		c.slices = append(c.slices, s)
	case abi.ValueStruct:
		return c.addFields(nodes, n, at, to)
	default:
		return false
	}
	return true
}

func (c *Copier) addFields(nodes []node, n *node, at uintptr, to *leaves) bool {
	if len(n.fields) != n.typ.NumField() { // JSON drops a field
		return false
	}
	for i := range n.fields {
		f := &n.fields[i]
		if n.typ.Field(i).Anonymous || f.flags&^abi.FieldZeroTime != 0 || f.zeroMask != nil || !c.add(nodes, f, at+uintptr(f.offset), to) {
			return false
		}
	}
	return true
}

// Exact reports whether JSON keeps the value at p, provided that its strings are valid.
func (c *Copier) Exact(p unsafe.Pointer) bool {
	for i := range c.slices {
		leaf := &c.slices[i]
		s := (*sliceWords)(unsafe.Add(p, leaf.at))
		if uintptr(s.len)*leaf.size > MaxCopyBytes || leaf.omittedIfEmpty && s.len == 0 && s.data != nil {
			return false
		}
		if len(leaf.floats)+len(leaf.times) > 0 && !leaf.exact(s.data, s.len, leaf.size) {
			return false
		}
	}
	return len(c.floats)+len(c.times) == 0 || c.exact(p, 1, 0)
}

// exact checks the floats and times of n values.
func (l *leaves) exact(p unsafe.Pointer, n int, size uintptr) bool {
	const exponent, negativeZero = 0x7ff << 52, 1 << 63
	const year0, year10000 = -62167219200, 253402300800
	for _, at := range l.floats {
		for i := range uintptr(n) {
			if bits := math.Float64bits(*(*float64)(unsafe.Add(p, i*size+at))); bits&exponent == exponent || bits == negativeZero {
				return false
			}
		}
	}
	for _, at := range l.times {
		for i := range uintptr(n) { // == also compares the zone and the monotonic clock, which JSON drops
			if t := *(*time.Time)(unsafe.Add(p, i*size+at)); t != t.UTC() || t.Unix() < year0 || t.Unix() >= year10000 {
				return false
			}
		}
	}
	return true
}

// Take makes the value at p independent of the program's memory, and reports whether JSON would keep
// it. known is a value that was decoded or taken, whose strings need no check or copy. The slices of
// spare are overwritten.
func (c *Copier) Take(p, known, spare unsafe.Pointer) bool {
	if !c.Exact(p) {
		return false
	}
	for _, at := range c.strings {
		if s := (*string)(unsafe.Add(p, at)); !sameString(s, (*string)(unsafe.Add(known, at))) && !c.takeString(s) {
			return false
		}
	}
	for i := range c.slices {
		leaf := &c.slices[i]
		s := (*sliceWords)(unsafe.Add(p, leaf.at))
		leaf.move(s, *(*sliceWords)(unsafe.Add(spare, leaf.at)))
		for _, at := range leaf.strings {
			if !c.takeColumn(s, (*sliceWords)(unsafe.Add(known, leaf.at)), at, leaf.size) {
				return false
			}
		}
	}
	return true
}

// takeColumn takes one string of each element. Most are in known, in the same order. The search for
// them skips removed elements, and takes linear time in total.
func (c *Copier) takeColumn(s, known *sliceWords, at, size uintptr) bool {
	next, steps := 0, 2*known.len
	for i := 0; i < s.len; {
		text, j := (*string)(unsafe.Add(s.data, uintptr(i)*size+at)), next
		for j < known.len && !sameString(text, (*string)(unsafe.Add(known.data, uintptr(j)*size+at))) {
			j, steps = j+1, steps-1
			if steps < 0 || len(*text) == 0 {
				j = known.len
			}
		}
		if j < known.len {
			n := sameRun(unsafe.Pointer(text), unsafe.Add(known.data, uintptr(j)*size+at), size, min(s.len-i, known.len-j))
			i, next = i+n, j+n
			continue
		}
		if !c.takeString(text) {
			return false
		}
		i++
	}
	return true
}

// sameRun returns how many of the n strings from a on are those from b on.
func sameRun(a, b unsafe.Pointer, size uintptr, n int) int {
	at, end := uintptr(0), uintptr(n)*size
	for at < end && sameString((*string)(unsafe.Add(a, at)), (*string)(unsafe.Add(b, at))) {
		at += size
	}
	return int(at / size)
}

func sameString(a, b *string) bool {
	return unsafe.StringData(*a) == unsafe.StringData(*b) && len(*a) == len(*b)
}

// takeString copies a string, because it may be a view of a buffer, as a key is.
func (c *Copier) takeString(s *string) bool {
	n := len(*s)
	if n == 0 {
		*s = ""
		return true
	}
	if n > MaxCopyBytes || !utf8.ValidString(*s) {
		return false
	}
	if n > len(c.text) {
		c.text = make([]byte, max(n, textChunk))
	}
	copy(c.text, *s)
	*s, c.text = unsafe.String(&c.text[0], n), c.text[n:]
	return true
}

// HasSlices reports whether an assigned value needs Detach.
func (c *Copier) HasSlices() bool { return len(c.slices) > 0 }

// Detach gives the value at p its own slices.
func (c *Copier) Detach(p unsafe.Pointer) {
	for i := range c.slices {
		leaf := &c.slices[i]
		leaf.move((*sliceWords)(unsafe.Add(p, leaf.at)), sliceWords{})
	}
}

// move copies the elements of s to room, or to a new array with the capacity that the host's decoder
// gives to a slice in state.
func (l *sliceLeaf) move(s *sliceWords, room sliceWords) {
	if s.data == nil {
		return
	}
	if room.data == nil || room.cap < s.len {
		room.cap = s.len + min(s.len, 1) + s.len/32
		room.data = l.allocate(room.cap)
	}
	room.len = s.len
	copyElements(l.element, room, *s)
	*s = room
}

// allocate returns n zeroed elements.
func (l *sliceLeaf) allocate(n int) unsafe.Pointer {
	size := uintptr(n) * l.size
	if n == 0 || size > sliceChunk/4 {
		return newArray(l.element, n)
	}
	if n >= l.free.len { // one element stays unused, so that free.data never points past the block
		l.free.len = int(sliceChunk / l.size)
		l.free.data = newArray(l.element, l.free.len)
	}
	p := l.free.data
	l.free.data, l.free.len = unsafe.Add(p, size), l.free.len-n
	return p
}

// The methods of reflect that wrap these cost more than a small copy (BenchmarkMix).

//go:linkname newArray reflect.unsafe_NewArray
func newArray(element unsafe.Pointer, n int) unsafe.Pointer

//go:linkname copyElements reflect.typedslicecopy
func copyElements(element unsafe.Pointer, to, from sliceWords) int
