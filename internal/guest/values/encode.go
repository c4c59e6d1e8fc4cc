package values

import (
	"encoding/base64"
	"strconv"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// encoder writes a value in guest memory as JSON.
type encoder struct {
	*Converter
	out     []byte
	n       int    // bytes written
	failure int    // 0, abi.ValueDeclined or abi.ValueFull
	memo    *memo  // nil inside a collection
	origin  uint64 // see follow
	matched int    // bytes of the text that belong to unchanged elements
	foreign bool   // the current type belongs to another layout
}

// leave asks the guest to encode a value. label is not 0 if the guest may omit the field.
func (e *encoder) leave(t *valueType, at uint64, addressable bool, label int) {
	if e.foreign {
		e.failure = abi.ValueDeclined
		return
	}
	flags := uint64(label) << abi.PatchLabelShift
	if addressable {
		flags |= 1
	}
	e.patch(t, flags, at, 0, 0, uint64(e.n))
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
	kind := t.encodeAs
	if kind == asPointerMethod && !addressable {
		kind = t.kind
	}
	switch kind {
	case abi.ValueString:
		e.string(e.content(at))
	case abi.ValueInt, abi.ValueUint:
		e.integer(t, at)
	case abi.ValueNumber:
		e.numberText(e.content(at))
	case abi.ValueBool:
		e.write(strconv.FormatBool(e.load(at, 1) != 0))
	case abi.ValueFloat:
		e.float(t, at)
	case abi.ValueTime:
		e.time(t, at)
	case abi.ValueOpaque, asPointerMethod:
		e.leave(t, at, addressable, 0)
	default:
		if e.depth++; e.depth > maxDepth {
			e.failure = abi.ValueDeclined
		} else if kind == abi.ValueStruct {
			e.object(t, at, addressable)
		} else {
			e.composite(t, at, addressable)
		}
		e.depth--
	}
}

func (e *encoder) composite(t *valueType, at uint64, addressable bool) {
	switch {
	case t.kind == abi.ValueArray:
		e.elements(t.elem, at, t.count, addressable)
	case e.word(at) == 0:
		e.write("null")
	case t.kind == abi.ValuePointer:
		origin := e.origin
		e.origin = follow(origin, at, e.word(at))
		e.value(t.elem, e.word(at), true)
		e.origin = origin
	case t.kind == abi.ValueSlice, t.kind == abi.ValueGoMap:
		e.collection(t, at)
	case t.kind == abi.ValueAny:
		e.any(t, at)
	case t.kind == abi.ValueRaw:
		e.compact(e.content(at))
	case t.kind == abi.ValueMap:
		e.leave(t, at, false, 0)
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
		if f.encodeAs == asSpecialField {
			if e.specialField(f, at, addressable, separator) {
				separator = ','
			}
			continue
		}
		if f.omitSize > 0 && e.omitted(f, at) {
			continue
		}
		if out := e.out[e.n:]; len(f.label) <= shortBytes && len(out) > shortBytes {
			out[0] = separator
			putWordAt(out, 1, f.words[0])
			putWordAt(out, 9, f.words[1])
			e.n += 1 + len(f.label)
		} else {
			e.byte(separator)
			e.write(f.label)
		}
		switch separator = ','; f.encodeAs { // the most common kinds skip a call (BenchmarkOrders)
		case abi.ValueString:
			e.string(e.content(at + f.offset))
		case abi.ValueInt:
			e.integer(f.typ, at+f.offset)
		default:
			e.value(f.typ, at+f.offset, addressable)
		}
	}
	if separator == '{' {
		e.byte('{')
	}
	e.byte('}')
}

// specialField writes a field with any options, and reports false if it is omitted.
func (e *encoder) specialField(f *field, at uint64, addressable bool, separator byte) bool {
	e.spend(costValue*len(f.via) + costByte*len(f.zeroMask))
	for _, step := range f.via {
		if at, addressable = e.word(at+step.offset), true; at == 0 {
			return false
		}
	}
	var set byte
	for i, b := range e.bytes(at+f.offset, uint64(len(f.zeroMask))) {
		set |= b & f.zeroMask[i]
	}
	if f.zeroMask != "" && set == 0 || f.omitSize > 0 && e.omitted(f, at) {
		return false
	}
	e.byte(separator)
	switch e.write(f.label); {
	case f.flags&abi.FieldAskZero != 0:
		e.leave(f.typ, at+f.offset, addressable, len(f.label))
	case f.flags&abi.FieldQuoted == 0, f.typ.kind == abi.ValuePointer && e.word(at+f.offset) == 0:
		e.value(f.typ, at+f.offset, addressable)
	default:
		e.byte('"')
		e.value(f.typ, at+f.offset, addressable)
		e.byte('"')
	}
	return true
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

// content returns the bytes of the string or byte slice at an address. Their capacity extends to
// the end of memory, so that they can be read as words.
func (c *Converter) content(at uint64) []byte {
	header := c.bytes(at, stringSize)
	from, size := wordAt(header, 0), wordAt(header, 8)
	c.bytes(from, size)
	return c.Memory[from : from+size : len(c.Memory)]
}

func (e *encoder) string(s []byte) {
	for i, n := 0, e.n+1; len(s)+shortBytes <= cap(s) && n+len(s)-i+shortBytes <= len(e.out); i++ {
		if i < len(s) {
			plain := min(copyVerbatim(&e.out[n], &s[i], len(s)-i), len(s)-i)
			i, n = i+plain, n+plain
		}
		if i == len(s) {
			if n-e.n-1 != len(s) {
				e.spend(costSlowByte * len(s))
			}
			e.out[e.n], e.out[n], e.n = '"', '"', n+1
			return
		}
		if s[i] >= utf8.RuneSelf {
			break
		}
		escape := asciiEscapes[s[i]]
		putWordAt(e.out, n, escape)
		n += int(escape >> 56)
	}
	e.anyString(s)
}

// anyString writes a string that is not ASCII, or is near the end of memory or of the output.
func (e *encoder) anyString(s []byte) {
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
