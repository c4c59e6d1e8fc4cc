//go:build !tinygo

package hostjson

import (
	"encoding/json"
	"reflect"
	"runtime"
	"slices"
	"time"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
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
	untyped bool           // the type contains any or json.RawMessage
	sharing sharing
	typed   *described // see typedOnly
	trust   int        // negative if more than about one in eight recent samples was pinned
}

// A module is single-threaded, and elsewhere these stay empty.
var (
	codecs map[reflect.Type]*described
	recent [64]struct { // spares Append a map lookup (BenchmarkOrders)
		typ     unsafe.Pointer
		codec   *Codec
		direct  Direct
		pointer bool
	}
)

type described struct {
	*describer
	codec  *Codec
	states []*Codec
}

// For returns the Codec of T, and the parts of T that the host cannot convert, with the reasons.
func For[T any]() (codec *Codec, fallbacks []string) {
	if !Available() {
		return nil, nil
	}
	d := codecOf(reflect.TypeFor[T]())
	return d.codec, d.fallbacks
}

// ForState returns a Codec for one state. The host compares each value that it encodes with the one
// that it decoded last, so states share a Codec only if their type has very many.
func (c *Codec) ForState() *Codec {
	const maxStates = 8
	if c == nil || !slices.ContainsFunc(c.nodes, func(n node) bool { return n.kind == abi.ValueSlice || n.kind == abi.ValueGoMap }) {
		return c
	}
	d := codecOf(c.nodes[0].typ)
	if len(d.states) < maxStates {
		d.states = append(d.states, newCodec(d.describer, abi.LayoutState))
	}
	return d.states[len(d.states)-1]
}

func codecOf(t reflect.Type) *described {
	d := codecs[t]
	if d == nil {
		if codecs == nil {
			codecs = map[reflect.Type]*described{}
		}
		d = &described{describer: describe(t)}
		d.codec, codecs[t] = newCodec(d.describer, 0), d
	}
	return d
}

func newCodec(d *describer, flags int) *Codec {
	if d.whole {
		return nil
	}
	c := &Codec{nodes: d.nodes, pointer: d.nodes[0].flags&abi.TypePointerShaped != 0}
	format := uint64(abi.FormatJSON) // which older hosts know too
	for i := range d.nodes {
		n := &d.nodes[i]
		if c.patches = c.patches || n.patched(); n.extended() {
			format = abi.FormatGoJSON
		}
		c.untyped = c.untyped || n.kind == abi.ValueAny || n.kind == abi.ValueRaw
		if n.kind == abi.ValueTime || n.kind == abi.ValueAny {
			c.utc = localIfUTC()
		}
	}
	for _, element := range d.pools {
		c.chunks = append(c.chunks, chunk{element: element})
	}
	if d.unchecked() {
		flags |= abi.LayoutUnchecked
	}
	description := put(d.extend(d.encode(), flags), int(uintptr(unsafe.Pointer(&checks))))
	head := abi.LayoutHeader + len(d.pools)*abi.PoolSize
	words := make([]uint64, (head+len(description)+7)/8)
	words[0] = format | uint64(len(d.nodes))<<32
	words[1] = uint64(len(d.pools)) | uint64(len(description))<<32
	words[2] = uint64(uintptr(unsafe.Pointer(c.utc)))
	c.layout = unsafe.Pointer(&words[0])
	c.pools = unsafe.Slice((*pool)(unsafe.Add(c.layout, abi.LayoutHeader)), len(d.pools))
	copy(unsafe.Slice((*byte)(c.layout), 8*len(words))[head:], description)
	allCodecs = append(allCodecs, c)
	return c
}

// unmarshal decodes text into the zero value at p, which is on the heap. If it reports false, the
// value is zero again.
func (c *Codec) unmarshal(text []byte, p unsafe.Pointer) bool {
	exact := c.sharing != acrossValues
	if c.sharing == minimal && avoidHost(text) {
		if c = c.typedOnly(); c == nil {
			return false
		}
		c.sharing = minimal
	}
	const exactAttempts = 3 // the host can underestimate what embedded pointers need
	for attempt := 0; ; attempt++ {
		c.begin()
		c.refill(0, len(c.pools), exact && attempt < exactAttempts)
		result := hostDecode(c.layout, unsafe.SliceData(text), int32(len(text)), p)
		if c.end(); result == 0 || result > 0 && c.completeValue() {
			if exact {
				c.detach()
			}
			return true
		}
		if reflect.NewAt(c.nodes[0].typ, p).Elem().SetZero(); result != abi.ValueShort {
			return false
		}
	}
}

// KeepLongNumbers sets whether the host stores long numbers in interfaces as json.Number, and
// returns the previous setting.
func KeepLongNumbers(keep bool) (before bool) {
	if !Available() {
		return false
	}
	before, checks.numberType = checks.numberType != 0, 0
	if keep {
		var number any = json.Number("")
		checks.numberType = uint64(uintptr(unpack(&number).typ))
	}
	return before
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
	p := new(T)
	if c != nil && c.unmarshal(text, unsafe.Pointer(p)) {
		return p, nil
	}
	mark()
	return p, json.Unmarshal(slices.Clone(text), p) // an unmarshaler may change or keep its input
}

// Marshal appends json.Marshal(v) to b. c is a Codec of T. It is never inlined, so that only its own
// copy of v moves to the heap.
//
//go:noinline
func Marshal[T any](c *Codec, b []byte, v T) ([]byte, error) {
	if c != nil {
		if out, ok := c.encode(b, 0, unsafe.Pointer(&v), 0); ok {
			return out, nil
		}
	}
	return Append(b, v)
}

// Recent returns the fast path for *v, if Append has recently seen its type, and its address.
func Recent(v *any) (d Direct, p unsafe.Pointer) {
	i := (*iface)(unsafe.Pointer(v))
	if cached := &recent[uintptr(i.typ)>>5%uintptr(len(recent))]; cached.typ == i.typ {
		if d = cached.direct; cached.pointer {
			return d, unsafe.Pointer(&i.data)
		}
	}
	return d, i.data
}

// Append appends json.Marshal(v) to b.
func Append(b []byte, v any) ([]byte, error) {
	if out, ok := appendValue(b, v, 0); ok {
		return out, nil
	}
	mark()
	text, err := json.Marshal(v)
	return append(b, text...), err
}

// appendValue is Append without the fallback. depth counts the enclosing patches.
func appendValue(b []byte, v any, depth int) ([]byte, bool) {
	if v == nil || !Available() {
		return nil, false
	}
	typ, data := unpack(&v).typ, unpack(&v).data
	cached := &recent[uintptr(typ)>>5%uintptr(len(recent))]
	if cached.typ != typ {
		c := codecOf(reflect.TypeOf(v)).codec
		cached.typ, cached.codec, cached.direct, cached.pointer = typ, c, c.Direct(), c != nil && c.pointer
	}
	c := cached.codec
	if c == nil {
		return nil, false
	}
	if c.pointer {
		word := data
		data = unsafe.Pointer(&word)
	}
	return c.encode(b, 0, data, depth)
}

// encode appends the value at p. entries is as in value_encode.
func (c *Codec) encode(b []byte, entries int32, p unsafe.Pointer, depth int) (_ []byte, ok bool) {
	if never {
		onHeap = p
	}
	for {
		free := b[len(b):cap(b)]
		c.begin()
		c.refill(abi.PoolPatches, 1, false)
		c.pools[abi.PoolPatches].need = 0 // the host sets it only for types that can have patches
		n := int(hostEncode(c.layout, entries, p, unsafe.SliceData(free), int32(len(free))))
		switch c.end(); {
		case n >= 0 && c.pools[abi.PoolPatches].need == 0:
			return b[:len(b)+n], true
		case n >= 0:
			b, ok = c.completeText(b, n, depth)
			runtime.KeepAlive(p) // the garbage collector may not have seen the patches
			return b, ok
		case n == abi.ValueFull:
			b = slices.Grow(b, max(2*len(free), minChunk))
		case n != abi.ValueShort:
			return nil, false
		}
	}
}
