package memory

import (
	"fmt"
	"math/bits"
	"unsafe"

	"github.com/weir-run/weir/statestore"
)

const (
	minSlots = minBlockBytes / slotBytes
	// slotBytes holds a reference and 32 hash bits, so that growing and deleting read no entries.
	slotBytes = 8
	// loadNum/loadDen is the maximum load. A key costs 20 bytes after doubling, and 14 on average.
	loadNum, loadDen = 4, 5
	// maxProbe is the probe length that suggests hash flooding. With random hashes, its probability
	// is below one in a million at any supported size.
	maxProbe = 1024
	// nearSlots after the home slot are prefetched too, for probes that cross a cache line. It
	// saves 3% in BenchmarkEngine of runtime/taskmanager with 10 million keys.
	nearSlots = 7
	// stateBits of a tag come from the state ID, and the rest from the hash. All states of a key
	// are thus neighbors, and can share the key's bytes.
	stateBits = 5
	stateMask = 1<<stateBits - 1
	// maxSlots is what the hash bits can address. Beyond it, a key's states would be separated.
	maxSlots = 1 << (32 - stateBits)
)

// index maps tags to entry references, with linear probing and no tombstones. A slot is tag<<32 |
// reference, or 0 if empty. A tag's upper bits select its home, so growing keeps the order.
type index struct {
	slots  []uint64
	memory []byte // of slots
	shift  uint8
	used   int
}

func slotOf(tag, ref uint32) uint64 { return uint64(tag)<<32 | uint64(ref) }

func (x *index) mask() int { return len(x.slots) - 1 }

// home returns the first slot to probe. The modulo only spares the compiler a range check.
func (x *index) home(tag uint32) int { return int(tag >> (x.shift % 32)) }

// full reports whether one more entry would exceed the maximum load.
func (x *index) full() bool { return (x.used+1)*loadDen > len(x.slots)*loadNum }

// resize rebuilds the index with room for n entries.
func (x *index) resize(a *arena, n int) error {
	slots := minSlots
	for slots*loadNum < n*loadDen {
		slots *= 2
	}
	if slots > maxSlots {
		return fmt.Errorf("%w: a key group holds %d entries", statestore.ErrFull, x.used)
	}
	block, err := a.take(slots * slotBytes)
	if err != nil {
		return err
	}
	clear(block)
	grown := index{
		slots:  unsafe.Slice((*uint64)(unsafe.Pointer(unsafe.SliceData(block))), slots),
		memory: block,
		shift:  uint8(33 - bits.Len(uint(slots))),
	}
	for _, slot := range x.slots {
		if slot != 0 {
			grown.insert(slot)
		}
	}
	a.put(x.memory)
	*x = grown
	return nil
}

func (x *index) insert(slot uint64) {
	at := x.home(uint32(slot >> 32))
	for x.slots[at] != 0 {
		at = (at + 1) & x.mask()
	}
	x.slots[at] = slot
	x.used++
}

// remove empties a slot by backward-shift deletion.
func (x *index) remove(at int) {
	mask := x.mask()
	hole := at
	for next := (hole + 1) & mask; x.slots[next] != 0; next = (next + 1) & mask {
		home := x.home(uint32(x.slots[next] >> 32))
		if (next-home)&mask >= (next-hole)&mask {
			x.slots[hole] = x.slots[next]
			hole = next
		}
	}
	x.slots[hole] = 0
	x.used--
}

// first returns the first reference with a tag, or 0. Its entry may have a different key.
func (x *index) first(tag uint32) uint32 {
	slots := x.slots
	for at := x.home(tag); len(slots) > 0; at++ { // the condition eliminates the bounds check
		if slot := slots[at&(len(slots)-1)]; slot == 0 || uint32(slot>>32) == tag {
			return uint32(slot)
		}
	}
	return 0
}
