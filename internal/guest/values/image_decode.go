package values

import (
	"bytes"
	"math"
	"slices"
)

const (
	maxImageLength = 1 << 16 // elements
	// maxExpansion limits the memory of an image, relative to its text.
	maxExpansion = 24
)

// run is n consecutive elements of a text. They equal those of the image from first on, or have to
// be parsed if first is negative.
type run struct{ first, n int }

// plan divides the collection at i into runs. It reports false, having changed nothing in the
// guest, if the collection is empty, malformed or too long, or has spaces between its elements.
func (d *decoder) plan(old *image, i int) bool {
	s, c, bracket := d.src, d.cache, old.typ.bracket()
	if local := d.local(); local != old.local {
		old.local = local
		old.forget()
	}
	a, count := aligner{length: old.length()}, 0
	c.runs = c.runs[:0]
	for separator := bracket; s.at(i) == separator && count < maxImageLength; separator = ',' {
		i++
		ends := func(length int) bool { return s.at(i+length) == ',' || s.at(i+length) == bracket+2 }
		r := run{n: 1, first: a.find(count, func(k int) bool {
			element := old.span(k, k+1)
			return ends(len(element)) && bytes.HasPrefix(s[i:], element)
		})}
		if r.first >= 0 {
			start := old.starts[r.first]
			r.n, _ = slices.BinarySearch(old.starts[r.first+1:], start+uint32(commonPrefix(s[i:], old.text[start:]))+2)
			if !ends(len(old.span(r.first, r.first+r.n))) { // a number has more digits now
				r.n--
			}
			i += len(old.span(r.first, r.first+r.n))
			a.matched(r.first + r.n)
		} else {
			if bracket == '{' {
				i, _ = s.string(i)
				i = s.colon(i)
			}
			i, _ = s.skip(i, d.depth)
		}
		if last := len(c.runs) - 1; r.first < 0 && last >= 0 && c.runs[last].first < 0 {
			c.runs[last].n++
		} else {
			c.runs = append(c.runs, r)
		}
		count += r.n
	}
	return count > 0 && s.at(i) == bracket+2
}

// replay decodes a collection by its plan, and makes the result the image.
func (d *decoder) replay(old *image, at uint64, i int) int {
	t, c, next := old.typ, d.cache, &d.cache.next
	var n, elements uint64
	for _, r := range c.runs {
		n += uint64(r.n)
	}
	var b mapBuilder
	if t.goMap != nil {
		d.newMap(&b, t, at, n)
	} else {
		elements = d.allocate(t.pool, (n+headroom(n))*t.elem.size)
		d.storeWords(at, elements, n, n+headroom(n))
	}
	c.begin(t.shape)
	start, fuel, patches := i+1, d.Fuel, d.patchCount()
	position := func() int { return start + int(next.starts[next.length()]) }
	for _, r := range c.runs {
		if r.first >= 0 {
			if !d.copyRun(old, r, &b, elements+uint64(next.length())*t.elem.size) {
				return declined
			}
			continue
		}
		for range r.n {
			if t.goMap != nil {
				var slot uint64
				i, slot = d.entry(&b, t, position())
				c.slots = append(c.slots, uint32(slot))
			} else {
				i = d.value(t.elem, elements+uint64(next.length())*t.elem.size, position())
			}
			if d.src.at(i) != ',' && d.src.at(i) != t.bracket()+2 {
				return declined
			}
			c.parsed(t.shape, i+1-start, fuel-d.Fuel)
		}
	}
	within(position() <= len(d.src)) // the guest may have placed a pool over the text
	if !d.short && d.patchCount() == patches && fuel-d.Fuel < math.MaxUint32 {
		d.record(old, d.src[start:position()], &b, elements)
	}
	return position()
}

// begin starts the totals of the next image.
func (c *cache) begin(s *shape) {
	next := &c.next
	next.starts, next.decodeFuel = append(next.starts[:0], 0), append(next.decodeFuel[:0], 0)
	next.encodeFuel, c.slots = next.encodeFuel[:0], c.slots[:0]
	next.heaps = slices.Grow(next.heaps[:0], len(s.pools))[:len(s.pools)]
	for i := range next.heaps {
		h := &next.heaps[i]
		h.at, h.starts = s.pools[i].pool.next, append(h.starts[:0], 0)
	}
}

// parsed adds an element to the next image, given the text and fuel used so far.
func (c *cache) parsed(s *shape, length int, fuel int64) {
	next := &c.next
	next.starts, next.decodeFuel = append(next.starts, uint32(length)), append(next.decodeFuel, uint32(fuel))
	next.encodeFuel = append(next.encodeFuel, 0)
	for i := range next.heaps {
		h := &next.heaps[i]
		h.starts = append(h.starts, uint32(s.pools[i].pool.next-h.at))
	}
}

// copyRun copies elements from an image into a map, or to an address in a slice.
func (d *decoder) copyRun(old *image, r run, b *mapBuilder, at uint64) bool {
	c, next, s, end := d.cache, &d.cache.next, old.typ.shape, r.first+r.n
	d.spend(int(old.decodeFuel[end] - old.decodeFuel[r.first]))
	next.starts, next.decodeFuel = next.starts.extend(old.starts, r.first, end), next.decodeFuel.extend(old.decodeFuel, r.first, end)
	next.encodeFuel, c.moves = append(next.encodeFuel, old.encodeFuel[r.first:end]...), c.moves[:0]
	for i := range old.heaps {
		h := &old.heaps[i]
		size := uint64(h.starts[end] - h.starts[r.first])
		c.moves = append(c.moves, move{h.at + uint64(h.starts[r.first]), size, d.allocate(s.pools[i].pool, size)})
		next.heaps[i].starts = next.heaps[i].starts.extend(h.starts, r.first, end)
	}
	if d.short {
		return true
	}
	for i, m := range c.moves {
		data := d.bytes(m.to, m.size)
		copy(data, old.heaps[i].data[m.from-old.heaps[i].at:])
		s.pools[i].relocate(data, c.moves)
	}
	size := int(s.item.size)
	items := old.items[r.first*size : end*size]
	if old.typ.goMap == nil {
		s.item.relocate(append(d.bytes(at, uint64(len(items)))[:0], items...), c.moves)
		return true
	}
	next.items = append(next.items[:0], items...)
	s.item.relocate(next.items, c.moves)
	for items = next.items; len(items) > 0; items = items[size:] {
		number, ok := d.insert(b, d.keyOf(b.mapType, items))
		if !ok {
			return false
		}
		copy(b.groups[b.slot(number):], items[:size])
		c.slots = append(c.slots, uint32(number))
	}
	return true
}

// record replaces an image with the collection that was just decoded.
func (d *decoder) record(im *image, source []byte, b *mapBuilder, elements uint64) {
	next, s := &d.cache.next, im.typ.shape
	size := uint64(next.length()) * s.item.size
	total := size
	for i := range next.heaps {
		total += s.pools[i].pool.next - next.heaps[i].at
	}
	if total > maxExpansion*uint64(len(source)) {
		im.forget()
		return
	}
	im.text, im.starts = assign(im.text, source), assign(im.starts, next.starts)
	im.decodeFuel, im.encodeFuel = assign(im.decodeFuel, next.decodeFuel), assign(im.encodeFuel, next.encodeFuel)
	for i := range im.heaps {
		h, from := &im.heaps[i], &next.heaps[i]
		h.at, h.starts = from.at, assign(h.starts, from.starts)
		h.data = assign(h.data, d.bytes(h.at, uint64(h.starts[im.length()])))
	}
	if im.typ.goMap == nil {
		im.items = assign(im.items, d.bytes(elements, size))
		return
	}
	im.items, im.groupsAt = resized(im.items, int(size))[:0], b.groupsAt
	im.entries = resized(im.entries, len(b.groups)/int(b.groupSize)*groupSlots)
	clear(im.entries)
	for k, number := range d.cache.slots {
		im.items = append(im.items, b.groups[b.slot(uint64(number)):][:b.slotSize]...)
		im.entries[number] = uint32(k + 1)
	}
	if !im.sorted(d.cache.runs) {
		im.forget()
	}
}

// sorted reports whether a map's keys ascend. Within a copied run, they are known to.
func (im *image) sorted(runs []run) bool {
	k := 0
	for _, r := range runs {
		for j := k; j == k || r.first < 0 && j < k+r.n; j++ {
			if j > 0 && bytes.Compare(im.key(j-1), im.key(j)) >= 0 {
				return false
			}
		}
		k += r.n
	}
	return true
}
