package disk

import (
	"unsafe"

	"github.com/weir-run/weir/statestore/internal/pages"
)

const (
	slotBytes = 8
	minSlots  = 8
	// loadNum/loadDen is the maximum load factor. A small index then doubles, and others grow by a
	// quarter. That copies more often, but costs 9.6 to 12 bytes per entry instead of 9.6 to 19.
	loadNum, loadDen = 5, 6
	smallSlots       = 1 << 10
	// mappedBytes is the size from which an index leaves the Go heap, where it would cost double.
	mappedBytes = 64 << 10
)

// index maps tags (32-bit hashes) to entry references, with linear probing and no tombstones. A
// slot is tag<<32 | reference, or 0 if empty. Home slots ascend with tags, so growing preserves the
// order and reads no entries.
type index struct {
	slots  []uint64
	mapped []byte // backs slots if they are off the heap
	used   int
}

func slotOf(tag, ref uint32) uint64 { return uint64(tag)<<32 | uint64(ref) }

func (x *index) home(tag uint32) int { return int(uint64(tag) * uint64(len(x.slots)) >> 32) }

func (x *index) next(at int) int {
	if at++; at == len(x.slots) {
		return 0
	}
	return at
}

// find returns the slot with a tag and reference, or -1.
func (x *index) find(tag, ref uint32) int {
	if x.used == 0 {
		return -1
	}
	for at := x.home(tag); x.slots[at] != 0; at = x.next(at) {
		if x.slots[at] == slotOf(tag, ref) {
			return at
		}
	}
	return -1
}

// add inserts a tag and reference. The caller has reserved room.
func (x *index) add(tag, ref uint32) {
	at := x.home(tag)
	for x.slots[at] != 0 {
		at = x.next(at)
	}
	x.slots[at] = slotOf(tag, ref)
	x.used++
}

// remove empties a slot by backward-shift deletion.
func (x *index) remove(hole int) {
	for at := x.next(hole); x.slots[at] != 0; at = x.next(at) {
		if home := x.home(uint32(x.slots[at] >> 32)); x.steps(home, at) >= x.steps(hole, at) {
			x.slots[hole], hole = x.slots[at], at
		}
	}
	x.slots[hole] = 0
	x.used--
}

func (x *index) steps(from, to int) int {
	if to < from {
		to += len(x.slots)
	}
	return to - from
}

// reserve makes room for n more entries, and returns how many bytes the index grew.
func (x *index) reserve(n int) (bytes int, err error) {
	need := (x.used+n)*loadDen/loadNum + 1
	if need <= len(x.slots) {
		return 0, nil
	}
	size := len(x.slots) + len(x.slots)/4
	if size < smallSlots {
		size = 2 * len(x.slots)
	}
	before := len(x.slots)
	if err := x.resize(max(size, need, minSlots)); err != nil {
		return 0, err
	}
	return slotBytes * (len(x.slots) - before), nil
}

func (x *index) resize(n int) error {
	grown := index{}
	if n*slotBytes < mappedBytes {
		grown.slots = make([]uint64, n)
	} else {
		var err error
		if grown.mapped, err = pages.Take(n * slotBytes); err != nil {
			return err
		}
		grown.slots = unsafe.Slice((*uint64)(unsafe.Pointer(unsafe.SliceData(grown.mapped))), n)
	}
	for _, slot := range x.slots {
		if slot != 0 {
			grown.add(uint32(slot>>32), uint32(slot))
		}
	}
	err := x.free()
	*x = grown
	return err
}

func (x *index) free() error {
	mapped := x.mapped
	*x = index{}
	if mapped == nil {
		return nil
	}
	return pages.Return(mapped)
}
