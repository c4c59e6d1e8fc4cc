package values

import "github.com/weir-run/weir/sdk/abi"

// memberCount is the number of members of the array or object at an index of the text.
type memberCount struct{ at, n uint32 }

// maxCounts limits the counts that one pass records.
const maxCounts = 1 << 20

// count returns the number of members of the collection at i. It also records the counts of the
// collections inside it, so that no text is counted twice. It does not validate the text.
func (d *decoder) count(i int) (n uint64, ok bool) {
	for ; d.counted < len(d.counts); d.counted++ {
		if c := d.counts[d.counted]; int(c.at) == i {
			return uint64(c.n), true
		}
	}
	d.counts, d.counted = d.counts[:0], 0
	if i < d.countedTo { // the guest has placed a pool over the text
		return 0, false
	}
	if d.countedTo = d.countFrom(i, d.depth); d.countedTo < 0 {
		return 0, false
	}
	return uint64(d.counts[0].n), true
}

func (d *decoder) countFrom(i, depth int) int {
	s, index, n := d.src, len(d.counts), uint32(1)
	if s.at(i)|0x20 != '{' || depth > maxDepth || index == maxCounts {
		return declined
	}
	d.counts = append(d.counts, memberCount{at: uint32(i)})
	if i = s.space(i + 1); s.at(i)|0x20 == '}' {
		return i + 1
	}
	for uint(i) < uint(len(s)) {
		switch c := s[i]; {
		case c == '"':
			i, _ = s.string(i)
		case c == ',':
			i, n = i+1, n+1
		case c|0x20 == '{': // or [
			i = d.countFrom(i, depth+1)
		case c|0x20 == '}': // or ]
			d.counts[index].n = n
			return i + 1
		default:
			i++
		}
	}
	return declined
}

// collection decodes a slice or a map. Only the outermost ones are memoized.
func (d *decoder) collection(t *valueType, at uint64, i int) int {
	m, nested := d.memo, d.nested
	d.memo, d.nested = nil, true
	old, end := m.image(t, at-d.origin, d.depth, true), declined
	if old != nil && m.shared {
		old, end = nil, d.flat(old, at, i)
	}
	switch {
	case end >= 0:
		i = end
	case old != nil && d.plan(old, i):
		i = d.replay(old, at, i)
	case t.kind == abi.ValueGoMap:
		i = d.goMap(t, at, i)
	default:
		i = d.sequence(t, at, i, d.layout.state && !nested)
	}
	d.memo, d.nested = m, nested
	return i
}

func (t *valueType) bracket() byte {
	if t.kind == abi.ValueSlice {
		return '['
	}
	return '{'
}

// headroom returns the spare capacity of a slice in state, which saves append from copying it.
func headroom(n uint64) uint64 { return min(n, 1) + n/32 }

// sequence decodes a slice, or the keys and values of a map that the guest builds, into consecutive
// pool memory.
func (d *decoder) sequence(t *valueType, at uint64, i int, roomy bool) int {
	keys, elements, bracket := t.keys.next, t.pool.next, t.bracket()
	var n, reserved uint64
	reserve := func(total uint64) {
		if roomy {
			total += headroom(total)
		}
		if d.allocate(t.pool, (total-reserved)*t.elem.size); bracket == '{' {
			d.allocate(t.keys, (total-reserved)*stringSize)
		}
		reserved = total
	}
	recursive := t.count != 0
	if recursive { // an element may allocate from the same pool
		count, ok := d.count(i)
		if !ok {
			return declined
		}
		reserve(count)
	}
	more := false
	for i, more = d.src.open(i, bracket); more; n++ {
		if !recursive {
			reserve(n + 1)
		} else if n == reserved {
			return declined
		}
		if bracket == '{' {
			i = d.src.colon(d.keyText(t, keys+n*stringSize, i))
		}
		if i = d.value(t.elem, elements+n*t.elem.size, i); d.src.tight(i, ',') {
			i++
		} else {
			i, more = d.src.next(i, bracket)
		}
	}
	if n == 0 {
		keys = d.layout.table // any valid address: empty, but not nil
	}
	if n*t.elem.size == 0 {
		elements = d.layout.table
	}
	if bracket == '{' {
		d.patch(t, 1, at, keys, elements, n)
	} else {
		d.storeWords(at, elements, n, reserved)
	}
	return i
}

// keyText decodes the key of a map that the guest builds.
func (d *decoder) keyText(t *valueType, at uint64, i int) int {
	if t.flags&abi.TypeQuotedKeys == 0 {
		return d.string(at, i)
	}
	end, _ := d.src.string(i)
	if end >= 0 {
		d.storeWords(at, d.keep(d.src[i:end]), uint64(end-i))
	}
	return end
}

// collection writes a slice or a Go map that is not nil.
func (e *encoder) collection(t *valueType, at uint64) {
	m := e.memo
	e.memo = nil
	old := m.image(t, at-e.origin, e.depth, false)
	if old != nil {
		old.findChanges(e.Converter)
	}
	switch {
	case old != nil && len(old.groups) > 0 && e.updatedMap(old, e.word(at)):
	case t.kind == abi.ValueGoMap:
		e.goMap(t, e.word(at), old)
	case old != nil:
		e.changedSlice(old, e.word(at), e.word(at+8))
	default:
		e.elements(t.elem, e.word(at), e.word(at+8), true)
	}
	e.memo = m
}
