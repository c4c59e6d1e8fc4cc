package values

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// A time.Time counts seconds from year 1, or from 1885 if it has a monotonic clock reading.
const (
	unixOfYear1 = -62135596800
	unixOf1885  = -2682288000
)

// encoder writes a value in guest memory as JSON.
type encoder struct {
	*Converter
	out     []byte
	n       int // bytes written
	failure int // 0, abi.ValueDeclined or abi.ValueFull
}

// room reports whether size more bytes fit.
func (e *encoder) room(size int) bool {
	if size > len(e.out)-e.n {
		e.failure = abi.ValueFull
		return false
	}
	return true
}

func (e *encoder) write(s string) {
	if e.room(len(s)) {
		e.n += copy(e.out[e.n:], s)
	}
}

func (e *encoder) byte(c byte) {
	if e.room(1) {
		e.out[e.n] = c
		e.n++
	}
}

// tail returns the unused output for an append function, whose result goes to appended.
func (e *encoder) tail() []byte { return e.out[e.n:e.n] }

func (e *encoder) appended(b []byte) {
	if e.room(len(b)) && cap(b) == len(e.out)-e.n {
		e.n += len(b)
	} else {
		e.write(view(b))
	}
}

// value writes the value at an address. addressable is as in package reflect: it decides whether
// the guest may call a marshaler that has a pointer receiver.
func (e *encoder) value(t *valueType, at uint64, addressable bool) {
	e.spend(costValue)
	switch t.kind {
	case abi.ValueString:
		e.string(e.content(at))
	case abi.ValueInt:
		shift := 64 - 8*t.size
		e.appended(strconv.AppendInt(e.tail(), int64(e.load(at, t.size)<<shift)>>shift, 10))
	case abi.ValueUint:
		e.appended(strconv.AppendUint(e.tail(), e.load(at, t.size), 10))
	case abi.ValueBool:
		e.write(strconv.FormatBool(e.load(at, 1) != 0))
	case abi.ValueFloat:
		e.float(t, at)
	case abi.ValueTime:
		e.time(t, at)
	case abi.ValueOpaque:
		e.patch(t, addressable, at, 0, 0, uint64(e.n))
	default:
		if e.depth++; e.depth > maxDepth {
			e.failure = abi.ValueDeclined
			return
		}
		e.composite(t, at, addressable)
		e.depth--
	}
}

func (e *encoder) composite(t *valueType, at uint64, addressable bool) {
	switch {
	case t.kind == abi.ValueStruct:
		e.object(t, at, addressable)
	case t.kind == abi.ValueArray:
		e.elements(t.elem, at, t.count, addressable)
	case e.word(at) == 0:
		e.write("null")
	case t.kind == abi.ValuePointer:
		e.value(t.elem, e.word(at), true)
	case t.kind == abi.ValueSlice:
		e.elements(t.elem, e.word(at), e.word(at+8), true)
	case t.kind == abi.ValueMap:
		e.patch(t, false, at, 0, 0, uint64(e.n))
	case t.kind == abi.ValueBytes:
		if b := e.content(at); e.room(base64.StdEncoding.EncodedLen(len(b)) + 2) {
			e.byte('"')
			e.appended(base64.StdEncoding.AppendEncode(e.tail(), b))
			e.byte('"')
		}
	}
}

func (e *encoder) object(t *valueType, at uint64, addressable bool) {
	e.spend(costValue / 2 * len(t.fields))
	separator := byte('{')
	for i := 0; i < len(t.fields) && e.failure == 0; i++ {
		f := &t.fields[i]
		if f.omitSize > 0 && e.omitted(f, at) {
			continue
		}
		if out := e.out[e.n:]; len(f.label) <= shortBytes && len(out) > shortBytes {
			out[0] = separator
			le.PutUint64(out[1:], f.words[0])
			le.PutUint64(out[9:], f.words[1])
			e.n += 1 + len(f.label)
		} else {
			e.byte(separator)
			e.write(f.label)
		}
		if separator = ','; f.flags&abi.FieldQuoted == 0 {
			e.value(f.typ, at+f.offset, addressable)
			continue
		}
		e.byte('"')
		e.value(f.typ, at+f.offset, addressable)
		e.byte('"')
	}
	if separator == '{' {
		e.byte('{')
	}
	e.byte('}')
}

func (e *encoder) omitted(f *field, at uint64) bool {
	v := e.load(at+f.omitAt, f.omitSize)
	switch {
	case f.flags&abi.FieldZeroTime != 0:
		return e.instant(at + f.offset).IsZero()
	case f.flags&abi.FieldIndirect != 0 && v != 0:
		return e.word(v) == 0
	case f.typ.kind == abi.ValueFloat:
		return v<<(65-8*f.omitSize) == 0 // either sign
	}
	return v == 0
}

func (e *encoder) elements(t *valueType, at, n uint64, addressable bool) {
	e.byte('[')
	for i := uint64(0); i < n && e.failure == 0; i++ {
		if i > 0 {
			e.byte(',')
		}
		e.value(t, at+i*t.size, addressable)
	}
	e.byte(']')
}

// entries writes a map, sorted by key, from the addresses of its keys and values and their number.
func (e *encoder) entries(t *valueType, at uint64) {
	keys, values, n := e.word(at), e.word(at+8), e.load(at+16, 4)
	e.bytes(keys, n*stringSize) // bounds n
	e.spend(costValue * int(n))
	order := make([]uint32, n)
	for i := range order {
		order[i] = uint32(i)
	}
	key := func(i uint32) []byte { return e.content(keys + uint64(i)*stringSize) }
	slices.SortFunc(order, func(a, b uint32) int {
		e.spend(costValue + len(key(a))/4)
		return bytes.Compare(key(a), key(b))
	})
	e.byte('{')
	for i := 0; i < len(order) && e.failure == 0; i++ {
		if i > 0 {
			e.byte(',')
		}
		e.string(key(order[i]))
		e.byte(':')
		e.value(t.elem, values+uint64(order[i])*t.elem.size, false)
	}
	e.byte('}')
}

// content returns the bytes of the string or byte slice at an address.
func (e *encoder) content(at uint64) []byte {
	header := e.bytes(at, stringSize)
	return e.bytes(le.Uint64(header), le.Uint64(header[8:]))
}

func (e *encoder) string(s []byte) {
	if !e.room(len(s) + 2) {
		return
	}
	out := e.out[e.n+1:][:len(s)]
	for i, c := range s {
		if !verbatim[c] {
			e.spend(costSlowByte * len(s))
			e.byte('"')
			e.n += i
			e.escape(view(s[i:]))
			e.byte('"')
			return
		}
		out[i] = c
	}
	e.out[e.n], e.out[e.n+len(s)+1] = '"', '"'
	e.n += len(s) + 2
}

// marshal leaves a float with an exponent to the host's encoding/json.
func (e *encoder) marshal(v any) {
	e.spend(costSlowValue)
	b, err := json.Marshal(v)
	if e.write(view(b)); err != nil {
		e.failure = abi.ValueDeclined
	}
}

func (e *encoder) float(t *valueType, at uint64) {
	raw := e.load(at, t.size)
	f := math.Float64frombits(raw)
	if t.size == 4 {
		f = float64(math.Float32frombits(uint32(raw)))
	}
	switch abs := math.Abs(f); {
	case abs == 0 || abs > 1e-5 && abs < 1e20: // written without an exponent
		e.spend(4 * costValue)
		e.appended(strconv.AppendFloat(e.tail(), f, 'f', -1, int(8*t.size)))
	case t.size == 4:
		e.marshal(float32(f))
	default:
		e.marshal(f)
	}
}

// instant reads a time.Time without its zone.
func (e *encoder) instant(at uint64) time.Time {
	const nanoBits = 30
	wall, seconds := e.word(at), int64(e.word(at+8))+unixOfYear1
	if wall>>63 != 0 {
		seconds = int64(wall<<1>>(nanoBits+1)) + unixOf1885
	}
	return time.Unix(seconds, int64(wall&(1<<nanoBits-1))).UTC()
}

func (e *encoder) time(t *valueType, at uint64) {
	if zone := e.word(at + 16); zone != 0 && zone != e.layout.utc {
		e.patch(t, true, at, 0, 0, uint64(e.n))
		return
	}
	e.spend(costSlowValue)
	e.byte('"')
	b, err := e.instant(at).AppendText(e.tail())
	e.appended(b)
	if e.byte('"'); err != nil {
		e.failure = abi.ValueDeclined
	}
}
