package values

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// flatMap builds a map from the items of an image, whose strings start at an address. It reports
// false, before it allocates, if the keys are not in the encoder's order.
func (d *decoder) flatMap(im *image, at, strings uint64) bool {
	n, size := uint64(im.length()), int(im.typ.goMap.slotSize)
	placed := !d.short && d.placeAsBefore(im, strings)
	if !d.short && !placed && !d.ascending(im) {
		return false
	}
	var b mapBuilder
	d.newMap(&b, im.typ, at, n)
	im.groupsAt = b.groupsAt
	switch {
	case d.short:
		im.groups = im.groups[:0]
	case placed && b.hasher == im.hasher:
		copy(b.groups, im.groups)
		le.PutUint64(b.header, n)
		if len(b.tables) > 0 {
			le.PutUint64(b.tables, le.Uint64(b.tables)+n-n<<32)
		}
	default:
		im.entries = append(im.entries[:0], make([]uint32, (b.mask+1)*groupSlots)...)
		im.slots, im.hasher, im.keyBytes = im.slots[:0], b.hasher, 0
		for items := im.items; len(items) > 0; items = items[size:] {
			key := d.keyOf(b.mapType, items)
			number, ok := d.insert(&b, key)
			within(ok) // the keys are distinct, unless pools overlap
			offset := b.slot(number)
			copyWords(b.groups[offset:], items[:size])
			im.slots, im.keyBytes = append(im.slots, uint32(offset)), im.keyBytes+len(key)
			im.entries[number] = uint32(len(im.slots))
		}
		im.groups = append(im.groups[:0], b.groups...)
	}
	return true
}

// placeAsBefore writes the items over the slots in im.groups, and reports whether all their keys
// were the same. Maps of counters often have the same keys, which then need no hashing.
func (d *decoder) placeAsBefore(im *image, strings uint64) bool {
	m, h := im.typ.goMap, &im.heaps[0]
	if len(im.groups) == 0 || len(im.slots) != im.length() || !bytes.Equal(h.data, d.bytes(strings, uint64(h.starts[im.length()]))) {
		return false
	}
	var moved uint64
	named, size, items, groups := m.key.kind == abi.ValueString, int(m.slotSize), im.items, im.groups
	if named {
		moved = strings - h.at
	}
	for k, offset := range im.slots { // a slot is within groups, and is at least as long as its key
		from, to := k*size, int(offset)
		if wordAt(items, from) != wordAt(groups, to)+moved || named && wordAt(items, from+8) != wordAt(groups, to+8) {
			return false
		}
		copyWords(groups[to:], items[from:from+size])
	}
	return true
}

// copyWords is faster than copy for a slot.
func copyWords(to, from []byte) {
	to = to[:len(from)]
	for i := 0; i+8 <= len(from); i += 8 {
		putWordAt(to, i, wordAt(from, i))
	}
}

// ascending reports whether the keys of a map's items are in the encoder's order.
func (d *decoder) ascending(im *image) bool {
	m := im.typ.goMap
	if m.key.kind != abi.ValueString {
		return im.sorted([]run{{-1, im.length()}})
	}
	var previous []byte
	for at := 0; at < len(im.items); at += int(m.slotSize) {
		key := d.bytes(wordAt(im.items, at), wordAt(im.items, at+8))
		if at > 0 && bytes.Compare(key, previous) <= 0 {
			return false
		}
		previous = key
	}
	return true
}

// updatedMap writes a map that differs from a flat image only in values, and otherwise reports false.
func (e *encoder) updatedMap(old *image, header uint64) bool {
	m, at, tables, count := old.typ.goMap, e.word(header+16), e.word(header+24), uint64(1)
	if tables == 1 {
		at, count = e.word(e.word(at)+16), e.word(e.word(at)+24)%maxTableGroups+1
	}
	if old.dirty || tables > 1 || at != old.groupsAt || count*m.groupSize != uint64(len(old.groups)) {
		return false
	}
	groups, changed := e.bytes(at, uint64(len(old.groups))), e.cache.slots[:0]
	for i := commonPrefix(groups, old.groups); i < len(groups); i += commonPrefix(groups[i:], old.groups[i:]) {
		group, offset := uint32(i)/uint32(m.groupSize), uint32(i)%uint32(m.groupSize)
		number := uint64(group*groupSlots + (offset-groupSlots)/uint32(m.slotSize))
		// An assignment also replaces the key with an equal one.
		if offset < groupSlots || old.entries[number] == 0 ||
			!bytes.Equal(e.keyOf(m, groups[m.slot(number):]), e.keyOf(m, old.groups[m.slot(number):])) {
			return false
		}
		changed, i = append(changed, old.entries[number]-1), int(m.slot(number)+m.slotSize)
	}
	slices.Sort(changed)
	e.cache.slots = changed
	e.spend(costValue*int(tables) + costValue/4*int(count) + costSort*old.length())
	if m.key.kind == abi.ValueString {
		e.spend(costByte * old.keyBytes)
	}
	write := func(k int) { e.member(old.typ, e.slotMember(m, at+uint64(old.slots[k]))) }
	e.byte('{')
	start, next, mark := e.n, 0, e.sorter.mark()
	for _, k := range changed {
		e.copyText(old, next, int(k), write)
		if e.failure == 0 {
			write(int(k))
		}
		next = int(k) + 1
	}
	e.copyText(old, next, old.length(), write)
	e.closeWith('}', start)
	e.sorter.release(mark)
	return true
}
