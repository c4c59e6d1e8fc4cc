package values

import (
	"bytes"
	"sort"
)

// image is a copy of a collection's text and of the guest memory that it was decoded into.
// Elements are decoded in order, so consecutive ones use a consecutive part of each pool.
type image struct {
	typ   *valueType
	place uint64 // see follow
	depth int
	local uint64 // the guest's time zone, on which decoded times depend

	text   []byte // each element, followed by a comma or the closing bracket
	starts totals // of elements in text
	items  []byte // the elements of a slice, or the slots of a map in the order of their keys
	heaps  []heap // one for each pool of the shape
	dirty  bool   // some heap is dirty

	// A copied element costs as much fuel as a converted one. encodeFuel is 0 until the element
	// has been encoded once with its own text as the result, which not all texts are.
	decodeFuel totals
	encodeFuel []uint32

	groupsAt uint64   // of a map
	entries  []uint32 // for each of its slots, the index of the entry plus 1, or 0

	// These belong to a flat map, and are valid if groups is not empty.
	groups   []byte
	slots    []uint32 // the offset of each entry in groups
	hasher   hasher
	keyBytes int
}

// heap is what a collection's elements use of one pool.
type heap struct {
	at     uint64
	data   []byte
	starts totals
	dirty  bool // guest memory no longer equals data
}

// totals is a running sum over elements. It starts with 0 and ends with the sum of all.
type totals []uint32

// extend appends the elements of other from first up to end.
func (t totals) extend(other totals, first, end int) totals {
	change := t[len(t)-1] - other[first]
	t = append(t, other[first+1:end+1]...)
	if added := t[len(t)-(end-first):]; change != 0 {
		for i := range added {
			added[i] += change
		}
	}
	return t
}

// resized returns n elements with undefined content, in b if its capacity is about right.
func resized[T any](b []T, n int) []T {
	if n > cap(b) || n+64 < cap(b)/2 {
		return make([]T, n, n+n/8)
	}
	return b[:n]
}

func assign[T any](b, from []T) []T {
	b = resized(b, len(from))
	copy(b, from)
	return b
}

func (im *image) length() int { return len(im.encodeFuel) }

func (im *image) forget() { im.encodeFuel = im.encodeFuel[:0] }

func (im *image) bytes() int {
	const heapSize = 64
	n := cap(im.text) + cap(im.items) + cap(im.groups) + 4*(cap(im.slots)+cap(im.starts)+cap(im.decodeFuel)+cap(im.encodeFuel)+cap(im.entries))
	for i := range im.heaps {
		n += heapSize + cap(im.heaps[i].data) + 4*cap(im.heaps[i].starts)
	}
	return n
}

// span returns the text of the elements from first up to end, without the last separator.
func (im *image) span(first, end int) text { return im.text[im.starts[first] : im.starts[end]-1] }

// key returns the key of a map's entry.
func (im *image) key(k int) []byte {
	s := im.span(k, k+1)
	end, plain := s.string(0)
	if within(end > 0); plain || Verbatim(s[:end]) {
		return s[1 : end-1]
	}
	return unescape(nil, s[1:end-1])
}

// search returns the first entry from an index on whose key is not below key.
func (im *image) search(from int, key []byte) int {
	reached := func(k int) bool { return k >= im.length() || bytes.Compare(im.key(k), key) >= 0 }
	step := 2 // grows, so that near entries are found quickly if many have changed
	for ; !reached(from + step - 1); step *= 8 {
		from += step
	}
	return from + sort.Search(step-1, func(k int) bool { return reached(from + k) })
}

// entriesIn returns the entries of n groups, or nil if they are not the image's. im may be nil.
func (im *image) entriesIn(at, n uint64) []uint32 {
	if im == nil || at < im.groupsAt {
		return nil
	}
	first := (at - im.groupsAt) / im.typ.goMap.groupSize
	if (first+n)*groupSlots > uint64(len(im.entries)) {
		return nil
	}
	return im.entries[first*groupSlots:]
}

// findChanges prepares an encoding. It compares strings too, because the guest may have freed and
// reused their memory.
func (im *image) findChanges(c *Converter) {
	im.dirty = false
	for i := range im.heaps {
		h := &im.heaps[i]
		h.dirty = !bytes.Equal(h.data, c.bytes(h.at, uint64(len(h.data))))
		im.dirty = im.dirty || h.dirty
	}
	if im.typ.goMap != nil {
		c.cache.kept = append(c.cache.kept[:0], make([]uint64, im.length())...)
	}
}

// unchanged reports whether an item, and all that it points to, equals element k.
func (im *image) unchanged(c *Converter, k int, item []byte) bool {
	return string(item) == string(im.items[k*len(item):][:len(item)]) && (!im.dirty || im.sameHeaps(c, k))
}

func (im *image) sameHeaps(c *Converter, k int) bool {
	for i := range im.heaps {
		if h := &im.heaps[i]; h.dirty {
			if data := h.data[h.starts[k]:h.starts[k+1]]; !bytes.Equal(data, c.bytes(h.at+uint64(h.starts[k]), uint64(len(data)))) {
				return false
			}
		}
	}
	return true
}

// aligner finds the elements of a changed collection in its image, in linear time overall.
type aligner struct {
	length int // of the image
	next   int // the element after the last match
	misses int // since that match
	scans  int
}

// find returns an element that equals the one now at an index, or -1. It tries what follows a
// replacement, an insertion and a removal, and a few times all later elements.
func (a *aligner) find(index int, equal func(k int) bool) int {
	const maxScans = 4
	for _, k := range [...]int{a.next + a.misses, a.next, a.next + 1, index} {
		if k < a.length && equal(k) {
			return k
		}
	}
	if a.misses++; a.misses == 2 && a.scans < maxScans {
		a.scans++
		for k := a.next; k < a.length; k++ {
			if equal(k) {
				return k
			}
		}
	}
	return -1
}

func (a *aligner) matched(end int) { a.next, a.misses = end, 0 }
