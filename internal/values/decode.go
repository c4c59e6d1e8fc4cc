package values

import (
	"encoding/base64"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// stringSize is the size of a string in guest memory.
const stringSize = 16

// decoder parses JSON into guest memory. Its methods take the address of a zeroed value and the
// index of its text, and return the index after the text, or declined.
type decoder struct {
	*Converter
	src text
}

func (d *decoder) value(t *valueType, at uint64, i int) int {
	d.spend(costValue)
	if d.src.at(i) == 'n' && t.kind != abi.ValueOpaque {
		return d.src.literal(i, "null")
	}
	switch t.kind {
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
		return d.float(t, at, i)
	case abi.ValueBytes:
		return d.base64(at, i)
	case abi.ValueTime:
		return d.time(t, at, i)
	case abi.ValueOpaque:
		return d.opaque(t, at, i)
	}
	if d.depth++; d.depth > maxDepth {
		return declined
	}
	switch t.kind {
	case abi.ValueStruct:
		i = d.object(t, at, i)
	case abi.ValuePointer:
		target := d.allocate(t.pool, t.elem.size)
		d.store(at, 8, target)
		i = d.value(t.elem, target, i)
	case abi.ValueArray:
		i = d.array(t, at, i)
	case abi.ValueSlice:
		i = d.collection(t, at, i, '[')
	case abi.ValueMap:
		i = d.collection(t, at, i, '{')
	}
	d.depth--
	return i
}

func (d *decoder) object(t *valueType, at uint64, i int) int {
	var seen [abi.MaxStructFields / 64]uint64
	s, expected, more := d.src, 0, false
	for i, more = s.open(i, '{'); more; i, more = s.next(i, '{') {
		// Producers usually write fields in the order of their declaration.
		n, start := expected, declined
		if n < len(t.fields) {
			if f := &t.fields[n]; len(f.label) > shortBytes || i+shortBytes > len(s) {
				start = s.literal(i, f.label)
			} else if b := s[i : i+shortBytes]; le.Uint64(b)&f.mask[0] == f.words[0] && le.Uint64(b[8:])&f.mask[1] == f.words[1] {
				start = i + len(f.label)
			}
			start = s.space(start)
		}
		if start < 0 {
			if n, start = d.lookup(t, i); n < 0 {
				i, _ = d.skip(start)
				continue
			}
		}
		word, bit := &seen[uint(n)/64], uint64(1)<<(uint(n)%64)
		if *word&bit != 0 {
			return declined // encoding/json merges a repeated field into the earlier value
		}
		*word, expected = *word|bit, n+1
		switch f := &t.fields[n]; {
		case s.at(start) == 'n':
			i = d.value(f.typ, at+f.offset, start)
		case f.flags&abi.FieldQuoted != 0:
			i = s.literal(d.value(f.typ, at+f.offset, s.literal(start, `"`)), `"`)
		case f.typ.kind == abi.ValueString: // the most common kinds skip a call (BenchmarkOrders)
			i = d.string(at+f.offset, start)
		case f.typ.kind == abi.ValueInt:
			i = d.integer(f.typ, at+f.offset, start)
		default:
			i = d.value(f.typ, at+f.offset, start)
		}
		d.Fuel -= costValue
	}
	return i
}

// lookup reads a member's name. It returns the index of its field, or -1, and that of its value.
func (d *decoder) lookup(t *valueType, i int) (field, value int) {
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

func (d *decoder) skip(i int) (end int, members uint64) {
	end, members = d.src.skip(i, d.depth)
	d.spend(2 * costByte * max(end-i, 0))
	return end, members
}

func (d *decoder) array(t *valueType, at uint64, i int) int {
	n, more := uint64(0), false
	for i, more = d.src.open(i, '['); more; i, more = d.src.next(i, '[') {
		if n < t.count {
			i = d.value(t.elem, at+n*t.elem.size, i)
		} else {
			i, _ = d.skip(i)
		}
		n++
	}
	return i
}

// collection decodes a slice, or the keys and values of a map, into consecutive pool memory.
func (d *decoder) collection(t *valueType, at uint64, i int, bracket byte) int {
	keys, elements := t.keys.next, t.pool.next
	reserve := func(n uint64) {
		if d.allocate(t.pool, n*t.elem.size); bracket == '{' {
			d.allocate(t.keys, n*stringSize)
		}
	}
	recursive := t.count != 0
	if recursive { // an element may allocate from the same pool
		end, n := d.skip(i)
		if end < 0 {
			return declined
		}
		reserve(n)
	}
	n, more := uint64(0), false
	for i, more = d.src.open(i, bracket); more; i, more = d.src.next(i, bracket) {
		if !recursive {
			reserve(1)
		}
		if bracket == '{' {
			i = d.src.colon(d.string(keys+n*stringSize, i))
		}
		i = d.value(t.elem, elements+n*t.elem.size, i)
		n++
	}
	if n == 0 {
		keys, elements = d.layout.table, d.layout.table // any valid address: empty, but not nil
	}
	if bracket == '{' {
		d.patch(t, true, at, keys, elements, n)
	} else {
		d.storeWords(at, elements, n, n)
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
	if !utf8.Valid(content) {
		content = []byte(string([]rune(view(content)))) // each invalid byte becomes U+FFFD
	}
	return appendUnescaped(d.scratch[:0], content), end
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
	// A short ASCII string is copied as a fixed block. The byte pool need not stay zeroed.
	if s, p := d.src, &d.layout.pools[abi.PoolBytes]; s.at(i) == '"' && i+shortBytes < len(s) && p.next+shortBytes <= p.end && !d.short {
		block := (*[shortBytes]byte)(s[i+1:])
		if n := text(block[:]).plain(0); n < shortBytes && block[n] == '"' {
			*(*[shortBytes]byte)(d.bytes(p.next, shortBytes)) = *block
			header := d.bytes(at, stringSize)
			le.PutUint64(header, p.next)
			le.PutUint64(header[8:], uint64(n))
			p.next += uint64(n)
			return i + n + 2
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

// integer stops at a fraction or an exponent, which the caller then declines.
func (d *decoder) integer(t *valueType, at uint64, i int) int {
	limit := uint64(math.MaxUint64) >> (64 - 8*t.size)
	negative := false
	if t.kind == abi.ValueInt {
		if limit >>= 1; d.src.at(i) == '-' {
			negative, limit, i = true, limit+1, i+1
		}
	}
	end, n := d.src.digits(i)
	if end < 0 || n > limit || d.src[i] == '0' && end > i+1 {
		return declined
	}
	if end-i > 19 {
		if _, err := strconv.ParseUint(view(d.src[i:end]), 10, 64); err != nil {
			return declined
		}
	}
	if negative {
		n = -n
	}
	d.store(at, t.size, n)
	return end
}

func (d *decoder) float(t *valueType, at uint64, i int) int {
	end := d.src.number(i)
	if end < 0 {
		return declined
	}
	f, err := strconv.ParseFloat(view(d.src[i:end]), int(8*t.size))
	if err != nil {
		return declined
	}
	d.spend(costValue)
	if end-i > 24 || math.Abs(f) < 1e-300 && end-i > 5 {
		d.spend(100 * costSlowValue) // strconv may need arbitrary precision
	}
	if t.size == 4 {
		d.store(at, 4, uint64(math.Float32bits(float32(f))))
	} else {
		d.store(at, 8, math.Float64bits(f))
	}
	return end
}

// time decodes a time in UTC. The guest decodes others, because it has to allocate their zone.
func (d *decoder) time(t *valueType, at uint64, i int) int {
	end, _ := d.src.string(i)
	if end < 0 || d.src[end-2] != 'Z' {
		return d.opaque(t, at, i)
	}
	d.spend(costSlowValue)
	var parsed time.Time
	if parsed.UnmarshalJSON(d.src[i:end]) != nil {
		return declined
	}
	d.storeWords(at, uint64(parsed.Nanosecond()), uint64(parsed.Unix()-unixOfYear1))
	return end
}

func (d *decoder) opaque(t *valueType, at uint64, i int) int {
	end, _ := d.skip(i)
	if end >= 0 {
		d.patch(t, true, at, d.keep(d.src[i:end]), 0, uint64(end-i))
	}
	return end
}
