//go:build !tinygo

package hostjson

import (
	"encoding/json"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// A pool's chunks double from minChunk to maxChunk bytes. Each refill repeats one conversion.
const (
	minChunk = 512
	maxChunk = 32 << 10
)

// Codec converts values of one type. A nil Codec uses encoding/json.
type Codec struct {
	layout  unsafe.Pointer // header, pools and description; the host identifies it by its address
	pools   []pool         // inside the layout
	chunks  []chunk
	nodes   []node
	utc     *time.Location // keeps the address in the header valid
	patches bool           // values of the type usually cause patches
	pointer bool           // an interface holds the value itself, not its address
}

// pool is the part of a chunk that is still free, and how much the last call needed.
type pool struct{ next, end, need uint64 }

type chunk struct {
	slice reflect.Type
	base  unsafe.Pointer
	size  uint64
}

// A module is single-threaded, and elsewhere these stay empty.
var (
	codecs map[reflect.Type]described
	recent [16]struct { // spares Append a map lookup (BenchmarkOrders)
		typ    unsafe.Pointer
		codec  *Codec
		direct Direct
	}
)

type described struct {
	codec     *Codec
	fallbacks []string
}

// For returns the Codec of T, and the parts of T that the host cannot convert, with the reasons.
func For[T any]() (codec *Codec, fallbacks []string) {
	d := codecOf(reflect.TypeFor[T]())
	return d.codec, d.fallbacks
}

func codecOf(t reflect.Type) described {
	if _, known := codecs[t]; !known && Available() {
		if codecs == nil {
			codecs = map[reflect.Type]described{}
		}
		d := describe(t)
		codecs[t] = described{newCodec(t, d), d.fallbacks}
	}
	return codecs[t]
}

func newCodec(t reflect.Type, d *describer) *Codec {
	if d.whole {
		return nil
	}
	c := &Codec{nodes: d.nodes, pointer: pointerShaped(t)}
	for _, n := range d.nodes {
		c.patches = c.patches || n.kind == abi.ValueOpaque || n.kind == abi.ValueMap
		if n.kind == abi.ValueTime {
			c.utc = localIfUTC()
		}
	}
	for _, element := range d.pools {
		c.chunks = append(c.chunks, chunk{slice: reflect.SliceOf(element)})
	}
	description, head := d.encode(), abi.LayoutHeader+len(d.pools)*abi.PoolSize
	words := make([]uint64, (head+len(description)+7)/8)
	words[0] = abi.FormatJSON | uint64(len(d.nodes))<<32
	words[1] = uint64(len(d.pools)) | uint64(len(description))<<32
	words[2] = uint64(uintptr(unsafe.Pointer(c.utc)))
	c.layout = unsafe.Pointer(&words[0])
	c.pools = unsafe.Slice((*pool)(unsafe.Add(c.layout, abi.LayoutHeader)), len(d.pools))
	copy(unsafe.Slice((*byte)(c.layout), 8*len(words))[head:], description)
	return c
}

// begin gives the host room for patches. It has none in calls of Direct, because a patch must never
// point into a stack.
func (c *Codec) begin() {
	ch := &c.chunks[abi.PoolPatches]
	c.pools[abi.PoolPatches].end = uint64(uintptr(ch.base)) + ch.size
}

// end undoes begin, and prepares a repeat if the call's result asks for one.
func (c *Codec) end(result int32) int32 {
	if result == abi.ValueShort {
		c.refill()
	}
	p := &c.pools[abi.PoolPatches]
	p.end = p.next
	return result
}

func (c *Codec) decode(text []byte, p unsafe.Pointer) int32 {
	c.begin()
	return c.end(hostDecode(c.layout, unsafe.SliceData(text), int32(len(text)), p))
}

// refill replaces every chunk that has too little left for a repeat of the last call.
func (c *Codec) refill() {
	for i := range c.pools {
		if p, ch := &c.pools[i], &c.chunks[i]; p.need > p.end-p.next {
			element := uint64(ch.slice.Elem().Size())
			n := max(p.need, min(2*ch.size, maxChunk), minChunk) / element
			ch.base, ch.size = reflect.MakeSlice(ch.slice, int(n), int(n)).UnsafePointer(), n*element
			p.next = uint64(uintptr(ch.base))
			p.end = p.next + ch.size
		}
	}
}

// Direct converts values that need no patches, so they can stay on the stack. Its methods
// are inlined, because calls are most of what a guest pays for a conversion (BenchmarkOrders). If
// one fails, as those of the zero Direct always do, the caller uses Unmarshal or Append.
type Direct struct{ layout unsafe.Pointer }

// Direct returns the fast path of c.
func (c *Codec) Direct() Direct {
	if c == nil || c.patches {
		return Direct{}
	}
	return Direct{c.layout}
}

// Decode parses text into the zero value at p, and reports whether it succeeded.
func (d Direct) Decode(text []byte, p unsafe.Pointer) bool {
	if !inModule {
		return false
	}
	return d.layout != nil && hostDecode(d.layout, unsafe.SliceData(text), int32(len(text)), p) == 0
}

// Encode writes the value at p into the capacity of b. It returns the length, or a negative number.
func (d Direct) Encode(b []byte, p unsafe.Pointer) int32 {
	if !inModule || d.layout == nil {
		return abi.ValueDeclined
	}
	return hostEncode(d.layout, 0, p, unsafe.SliceData(b), int32(cap(b)))
}

// Unmarshal is json.Unmarshal into a new T. c is the Codec of T. It is never inlined, so that the
// value is on the heap, where patches may point.
//
//go:noinline
func Unmarshal[T any](c *Codec, text []byte) (*T, error) {
	if c != nil {
		p := new(T)
		result := c.decode(text, unsafe.Pointer(p))
		if result == abi.ValueShort {
			p = new(T)
			result = c.decode(text, unsafe.Pointer(p))
		}
		if result == 0 || result > 0 && c.completeValue() {
			return p, nil
		}
	}
	p := new(T)
	return p, json.Unmarshal(slices.Clone(text), p) // an unmarshaler may change or keep its input
}

// Recent returns the fast path for v, if Append has recently seen its type, and v's address.
func Recent(v any) (d Direct, p unsafe.Pointer) {
	i := unpack(&v)
	if cached := &recent[uintptr(i.typ)>>5%uintptr(len(recent))]; cached.typ == i.typ {
		d = cached.direct
	}
	return d, i.data
}

// Append appends json.Marshal(v) to b.
func Append(b []byte, v any) ([]byte, error) {
	if v != nil && Available() {
		typ, data := unpack(&v).typ, unpack(&v).data
		cached := &recent[uintptr(typ)>>5%uintptr(len(recent))]
		if cached.typ != typ {
			cached.typ, cached.codec, cached.direct = typ, codecOf(reflect.TypeOf(v)).codec, Direct{}
			if c := cached.codec; c != nil && !c.pointer {
				cached.direct = c.Direct()
			}
		}
		if c := cached.codec; c != nil {
			if c.pointer {
				word := data
				data = unsafe.Pointer(&word)
			}
			if out, ok := c.encode(b, 0, data, 0); ok {
				return out, nil
			}
		}
	}
	text, err := json.Marshal(v)
	return append(b, text...), err
}

// encode appends the value at p. entries is as in value_encode, and depth counts enclosing maps.
func (c *Codec) encode(b []byte, entries int32, p unsafe.Pointer, depth int) ([]byte, bool) {
	if never {
		onHeap = p
	}
	for {
		free := b[len(b):cap(b)]
		c.begin()
		switch n := int(c.end(hostEncode(c.layout, entries, p, unsafe.SliceData(free), int32(len(free))))); {
		case n >= 0 && c.pools[abi.PoolPatches].need == 0:
			return b[:len(b)+n], true
		case n >= 0:
			return c.completeText(b, slices.Clone(free[:n]), depth)
		case n == abi.ValueFull:
			b = slices.Grow(b, max(2*len(free), minChunk))
		case n != abi.ValueShort:
			return nil, false
		}
	}
}
