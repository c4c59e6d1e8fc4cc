package values

import "bytes"

// changedSlice writes the n elements at an address, of which an image may have many.
func (e *encoder) changedSlice(old *image, at, n uint64) {
	t := old.typ.elem
	within(n <= uint64(len(e.Memory)))
	items, size, a := e.bytes(at, n*t.size), int(t.size), aligner{length: old.length()}
	write := func(i int) {
		e.value(t, at+uint64(i*size), true)
		e.byte(',')
	}
	e.byte('[')
	start := e.n
	for i := 0; i*size < len(items) && e.failure == 0; {
		equal := func(i, k int) bool { return old.unchanged(e.Converter, k, items[i*size:][:size]) }
		first := a.find(i, func(k int) bool { return equal(i, k) })
		if first < 0 {
			write(i)
			i++
			continue
		}
		count := 1
		if !old.dirty {
			count = commonPrefix(items[i*size:], old.items[first*size:]) / size
		}
		for (i+count)*size < len(items) && first+count < old.length() && equal(i+count, first+count) {
			count++
		}
		e.copyText(old, first, first+count, func(k int) { write(i + k - first) })
		a.matched(first + count)
		i += count
	}
	e.closeWith(']', start)
}

// keptEntries writes the unchanged entries of a map's image from first up to end, and returns end.
func (e *encoder) keptEntries(old *image, first, end int) int {
	kept := e.cache.kept[:end]
	for k := first; k < end; k++ {
		for first = k; k < end && kept[k] != 0; {
			k++
		}
		e.copyText(old, first, k, func(k int) { e.member(old.typ, e.slotMember(old.typ.goMap, kept[k])) })
	}
	return end
}

// copyText writes unchanged elements, each followed by a comma. It calls write for those whose
// text is not known to be their encoding, or does not fit.
func (e *encoder) copyText(old *image, first, end int, write func(k int)) {
	if first < end {
		e.matched += int(old.starts[end] - old.starts[first])
	}
	for first < end && e.failure == 0 {
		k, fuel, limit := first, 0, int(old.starts[first])+len(e.out)-e.n
		for costs, ends := old.encodeFuel[:end], old.starts[1:][:end]; k < end && costs[k] != 0 && int(ends[k]) <= limit; k++ {
			fuel += int(costs[k])
		}
		if k > first {
			e.spend(fuel)
			e.write(view(old.span(first, k)))
			e.byte(',')
		}
		if k < end {
			start, fuel := e.n, e.Fuel
			if write(k); e.failure == 0 && bytes.Equal(e.out[start:e.n-1], old.span(k, k+1)) {
				old.encodeFuel[k] = uint32(fuel - e.Fuel)
			}
		}
		first = k + 1
	}
}
