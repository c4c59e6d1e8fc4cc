package values

import (
	"encoding/base64"
	"strings"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// stringSize is the size of a string in guest memory.
const stringSize = 16

// decoder parses JSON into guest memory. Its methods take the address of a zeroed value and the
// index of its text, and return the index after the text, or declined.
type decoder struct {
	*Converter
	src       text   // its capacity extends to the end of memory, so that words can be read past its end
	counted   int    // index in counts of the next collection
	countedTo int    // index in src up to which counts is complete
	memo      *memo  // nil inside a collection
	origin    uint64 // see follow
	nested    bool   // inside a collection
	quick     int    // bytes of flat collections, less the time of their steps; see slowStepBytes
}

func (d *decoder) value(t *valueType, at uint64, i int) int {
	d.spend(costValue)
	if d.src.at(i) == 'n' && t.decodeAs != abi.ValueOpaque && t.decodeAs != abi.ValueRaw {
		return d.src.literal(i, "null")
	}
	switch t.decodeAs {
	case abi.ValueString:
		return d.string(at, i)
	case abi.ValueInt, abi.ValueUint:
		return d.integer(t, at, i)
	case abi.ValueBool:
		if d.src.at(i) == 'f' {
			return d.src.literal(i, "false")
		}
		d.store(at, 1, 1)
		return d.src.literal(i, "true")
	case abi.ValueFloat:
		end, raw, _ := d.float(t, i)
		d.store(at, t.size, raw)
		return end
	case abi.ValueBytes:
		return d.base64(at, i)
	case abi.ValueTime:
		return d.time(t, at, i)
	case abi.ValueOpaque:
		return d.opaque(t, at, i)
	case asText:
		content, end := d.unquote(i)
		d.patch(t, 1, at, d.keep(content), 0, uint64(len(content)))
		return end
	case abi.ValueRaw:
		return d.raw(at, i)
	case abi.ValueNumber:
		return d.numberText(at, i)
	}
	if d.depth++; d.depth > maxDepth {
		return declined
	}
	switch t.kind {
	case abi.ValueStruct:
		i = d.object(t, at, i)
	case abi.ValuePointer:
		target, origin := d.allocate(t.pool, t.elem.size), d.origin
		d.store(at, 8, target)
		d.origin = follow(origin, at, target)
		i = d.value(t.elem, target, i)
		d.origin = origin
	case abi.ValueArray:
		i = d.array(t, at, i)
	case abi.ValueAny:
		i = d.any(t.dynamic, at, i)
	default:
		i = d.collection(t, at, i)
	}
	d.depth--
	return i
}

func (d *decoder) object(t *valueType, at uint64, i int) int {
	var seen [abi.MaxStructFields / 64]uint64
	s, expected, more, inGap := d.src, 0, true, false
	if s.at(i) == '{' && s.at(i+1) == '"' {
		i++
	} else {
		i, more = s.open(i, '{')
	}
	for more {
		// Producers usually write fields in the order of their declaration.
		n, start := expected, declined
		if n < len(t.fields) {
			if f := &t.fields[n]; len(f.label) > shortBytes || i+shortBytes > cap(s) {
				start = s.literal(i, f.label)
			} else if f.isAt(s, i) {
				start = i + len(f.label)
			}
		}
		if start < 0 && !inGap {
			if n, start = d.skipGap(t, expected, i); n < 0 && start >= 0 {
				return start
			}
		}
		if start < 0 {
			n, start = d.lookup(t, i)
		}
		start, inGap = s.space(start), n < 0
		if inGap {
			i = d.skip(start)
		} else {
			word, bit := &seen[uint8(n)/64], uint64(1)<<(uint(n)%64)
			if *word&bit != 0 {
				return declined // encoding/json merges a repeated field into the earlier value
			}
			*word, expected = *word|bit, n+1
			switch f := &t.fields[n]; { // the most common kinds skip a call (BenchmarkOrders)
			case f.decodeAs == abi.ValueString && s.at(start) != 'n':
				i = d.string(at+f.offset, start)
			case f.decodeAs == abi.ValueInt && s.at(start) != 'n':
				i = d.integer(f.typ, at+f.offset, start)
			case f.decodeAs == asSpecialField:
				i = d.specialField(f, at, start)
			default:
				i = d.value(f.typ, at+f.offset, start)
			}
			d.Fuel -= costValue
		}
		switch {
		case s.tight(i, ','):
			i++
		case s.at(i) == '}':
			return i + 1
		default:
			i, more = s.next(i, '{')
		}
	}
	return i
}

// specialField decodes a field that is quoted, or promoted through embedded pointers.
func (d *decoder) specialField(f *field, at uint64, i int) int {
	if f.flags&abi.FieldEncodeOnly != 0 {
		return declined
	}
	d.spend(costValue * len(f.via))
	for _, step := range f.via {
		at = d.embedded(step.typ, at+step.offset)
	}
	if f.flags&abi.FieldQuoted == 0 || d.src.at(i) == 'n' {
		return d.value(f.typ, at+f.offset, i)
	}
	return d.src.literal(d.value(f.typ, at+f.offset, d.src.literal(i, `"`)), `"`)
}

// embedded returns the target of an embedded pointer, which it allocates for the first field.
func (d *decoder) embedded(t *valueType, at uint64) uint64 {
	if !d.short && d.word(at) != 0 {
		return d.word(at)
	}
	if !d.short || t.last.at != at {
		t.last.at, t.last.target = at, d.allocate(t.pool, t.elem.size)
		d.store(at, 8, t.last.target)
	}
	return t.last.target
}

// lookup reads a member's name. It returns the index of its field, or -1, and that of its value.
func (d *decoder) lookup(t *valueType, i int) (field, value int) {
	if end, plain := d.src.string(i); plain && d.src.at(end) == ':' {
		name := view(d.src[i+1 : end-1])
		if field = int(*t.bucketOf(name)) - 1; field >= -1 {
			d.spend(costValue)
			if field >= 0 && name != t.fields[field].name && !strings.EqualFold(name, t.fields[field].name) {
				field = -1
			}
			return field, end + 1
		}
	}
	name, end := d.unquote(i)
	d.spend(2*costValue + 2*costByte*len(name))
	field, ok := t.exact[string(name)]
	if !ok {
		var buffer [64]byte
		if field, ok = t.folded[string(appendFolded(buffer[:0], name))]; !ok {
			field = -1
		}
	}
	return field, d.src.colon(end)
}

func (d *decoder) skip(i int) int {
	end, _ := d.src.skip(i, d.depth)
	d.spend(costSkippedByte * max(end-i, 0))
	return end
}

func (d *decoder) array(t *valueType, at uint64, i int) int {
	n, more := uint64(0), false
	for i, more = d.src.open(i, '['); more; i, more = d.src.next(i, '[') {
		if n < t.count {
			i = d.value(t.elem, at+n*t.elem.size, i)
		} else {
			d.mark()
			i = d.skip(i)
		}
		n++
	}
	return i
}

// unquote returns the content of a string, which is valid until the next call.
func (d *decoder) unquote(i int) (content []byte, end int) {
	end, plain := d.src.string(i)
	if end < 0 {
		return nil, declined
	}
	if content = d.src[i+1 : end-1]; plain {
		return content, end
	}
	d.spend(costSlowByte * len(content))
	decoded := unescape(d.scratch[:0], content)
	d.checkString(content, decoded)
	return decoded, end
}

// unescape appends the content of a valid JSON string.
func unescape(b, content []byte) []byte {
	if !utf8.Valid(content) {
		content = []byte(string([]rune(view(content)))) // each invalid byte becomes U+FFFD
	}
	return appendUnescaped(b, content)
}

// keep copies b into the guest's byte pool and returns its address.
func (d *decoder) keep(b []byte) uint64 {
	if len(b) == 0 {
		return d.layout.table
	}
	at := d.allocate(&d.layout.pools[abi.PoolBytes], uint64(len(b)))
	if !d.short {
		copy(d.bytes(at, uint64(len(b))), b)
	}
	return at
}

func (d *decoder) string(at uint64, i int) int {
	// An ASCII string is copied while it is scanned. The byte pool need not stay zeroed.
	s, p := d.src, &d.layout.pools[abi.PoolBytes]
	if s.at(i) == '"' && !d.short && p.next < p.end && p.end <= uint64(len(d.Memory)) {
		from, to := i+1, p.next
		for limit := min(len(s), min(cap(s), from+int(p.end-to))-shortBytes); from < limit; to++ {
			n := copyPlain(&d.Memory[to], &s[from], limit-from)
			from, to = from+n, to+uint64(n)
			if s.at(from) == '"' && to > p.next {
				if length := from - i - 1; uint64(length) != to-p.next {
					d.spend(costSlowByte * length)
				}
				header := d.bytes(at, stringSize)
				putWordAt(header, 0, p.next)
				putWordAt(header, 8, to-p.next)
				p.next = to
				return from + 1
			}
			if d.Memory[to], from = s.asciiEscape(from); from < 0 {
				break
			}
		}
	}
	content, end := d.unquote(i)
	d.storeWords(at, d.keep(content), uint64(len(content)))
	return end
}

func (d *decoder) base64(at uint64, i int) int {
	content, end := d.unquote(i)
	b, err := base64.StdEncoding.AppendDecode(nil, content)
	if err != nil {
		return declined
	}
	d.storeWords(at, d.keep(b), uint64(len(b)), uint64(len(b)))
	return end
}

func (d *decoder) opaque(t *valueType, at uint64, i int) int {
	end := d.skip(i)
	if end >= 0 {
		d.patch(t, 1, at, d.keep(d.src[i:end]), 0, uint64(end-i))
	}
	return end
}

func (d *decoder) raw(at uint64, i int) int {
	end := d.skip(i)
	if end >= 0 {
		d.storeWords(at, d.keep(d.src[i:end]), uint64(end-i), uint64(end-i))
	}
	return end
}
