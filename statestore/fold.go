package statestore

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math/bits"
	"slices"

	"github.com/weir-run/weir/functions"
)

const (
	// offsetBits of a slot of a Folder are where its entry stands: 1 TiB, more than a key group has. The others are of its hash.
	offsetBits = 40
	// minVoidBytes keeps a small result from being closed up ahead of its end, which would save little.
	minVoidBytes = 64 << 10
)

// Fold merges the blocks of one key group, oldest first, into one base block: the newest entry of a state and key wins;
// deleted entries and those expired at now (unix ms) are left out. An empty base or delta is skipped; without any block
// the result is nil. It needs memory for the newest entries, up to as much again for those that they have replaced, and 16 to 32 bytes
// for each state and key.
func Fold(now int64, base []byte, deltas ...[]byte) ([]byte, error) {
	return new(Folder).Pick(now, nil, append([][]byte{base}, deltas...)...)
}

// Merge joins delta blocks of one key group, oldest first, into one delta block: the newest entry of a state and key
// wins, also within a block, and deletes stay, as there is a base below. Otherwise as Fold.
func Merge(deltas ...[]byte) ([]byte, error) { return new(Folder).Merge(deltas...) }

// Folder folds one key group after the other in the same memory: a result is valid until the next call. The zero value is ready.
//
// An entry is copied to the result when it is met, over the one that it replaces where that is as large. So what is looked up stays
// small enough for the processor's cache, however many deltas there are: BenchmarkFoldDeltas pays for it.
type Folder struct {
	result []byte
	index  []uint64 // open addressing, a power of two long and at most half full; a Go map of strings would copy every key
	count  int      // of states and keys
	void   int      // bytes of result
	plain  bool     // no entry of result is void, deleted, or expires
	seed   maphash.Seed
}

// Pick is Fold of those entries alone that wanted picks by state and key, which takes a fraction of the time; nil picks all.
func (f *Folder) Pick(now int64, wanted func(*Entry) bool, blocks ...[]byte) ([]byte, error) {
	return f.fold(blocks, wanted, func(e *Entry) bool { return e.Present && (e.Expires == 0 || e.Expires > now) })
}

// Merge is as the function of that name.
func (f *Folder) Merge(deltas ...[]byte) ([]byte, error) {
	return f.fold(deltas, nil, all)
}

func all(*Entry) bool { return true }

// fold finds the newest of the wanted entries, and leaves those of them that keep wants: all that are there for ever.
func (f *Folder) fold(blocks [][]byte, wanted, keep func(*Entry) bool) ([]byte, error) {
	group, entries, size, err := largest(blocks)
	if err != nil || size == 0 {
		return nil, err
	}
	if wanted != nil {
		entries, size = f.count, BlockHeaderBytes // key groups are alike, so the last one predicts this one
	}
	f.result, f.count, f.void, f.plain, f.seed = slices.Grow(f.result[:0], size)[:BlockHeaderBytes], 0, 0, true, maphash.MakeSeed()
	f.reindex(entries)
	for i, block := range blocks {
		if len(block) == 0 {
			continue
		}
		if err := f.add(block, wanted); err != nil {
			return nil, fmt.Errorf("fold block %d: %w", i, err)
		}
	}
	if !f.plain {
		f.sift(keep)
	}
	PutBlockHeader(f.result, group, f.count)
	return f.result, nil
}

// largest reads all headers, and tells the most entries and bytes that a block has.
func largest(blocks [][]byte) (group functions.KeyGroup, entries, size int, err error) {
	for i, block := range blocks {
		if len(block) == 0 {
			continue
		}
		of, count, err := ReadBlockHeader(block)
		if err != nil {
			return 0, 0, 0, fmt.Errorf("fold block %d: %w", i, err)
		}
		if size > 0 && of != group {
			return 0, 0, 0, fmt.Errorf("fold block %d: %w: key group %d among blocks of %d", i, ErrBlock, of, group)
		}
		group, entries, size = of, max(entries, count), max(size, len(block))
	}
	return group, entries, size, nil
}

func (f *Folder) add(block []byte, wanted func(*Entry) bool) error {
	walk, err := openBlock(block)
	if err != nil {
		return err
	}
	for {
		more, err := walk.next()
		if !more {
			return err
		}
		if wanted == nil || wanted(&walk.entry) {
			f.put(&walk.entry, block[walk.at:walk.end])
		}
	}
}

// put makes an entry the newest of its state and key.
func (f *Folder) put(e *Entry, encoded []byte) {
	f.plain = f.plain && e.Present && e.Expires == 0
	slot, tag := f.find(e)
	if *slot == 0 {
		f.count++
	} else if older := f.at(*slot); EntryLen(older) == len(encoded) {
		copy(older, encoded)
		return
	} else {
		VoidEntry(older)
		f.void, f.plain = f.void+EntryLen(older), false
	}
	*slot = tag | uint64(len(f.result))
	if len(encoded) > cap(f.result)-len(f.result) {
		f.result = slices.Grow(f.result, max(len(encoded), len(f.result)/2)) // append would copy a large one more often
	}
	f.result = append(f.result, encoded...)
	if f.void > minVoidBytes && 2*f.void > len(f.result) {
		f.sift(all)
		f.reindex(f.count)
	} else if 2*f.count > len(f.index) {
		f.reindex(f.count)
	}
}

func (f *Folder) at(slot uint64) []byte { return f.result[slot&(1<<offsetBits-1):] }

// find returns the slot of e's state and key, which is 0 when it has none yet, and what of its hash belongs there.
func (f *Folder) find(e *Entry) (slot *uint64, tag uint64) {
	hash := maphash.Bytes(f.seed, e.Key) + uint64(e.State)*0x9E3779B97F4A7C15
	tag, mask := hash>>offsetBits<<offsetBits, uint64(len(f.index)-1)
	for at := hash; ; at++ {
		slot = &f.index[at&mask]
		if *slot == 0 || (*slot^tag)>>offsetBits == 0 && encodes(f.at(*slot), e) {
			return slot, tag
		}
	}
}

// encodes tells that the entry at the start of b, which has been read before, is of e's state and key.
func encodes(b []byte, e *Entry) bool {
	head := binary.LittleEndian.Uint64(b)
	key := b[entryHeaderBytes:]
	if head>>32&markExpires != 0 {
		key = key[expiresBytes:]
	}
	return uint32(head) == uint32(e.State)|uint32(len(e.Key))<<16 && string(key[:len(e.Key)]) == string(e.Key)
}

// reindex makes an index of the result with room for so many states and keys.
func (f *Folder) reindex(entries int) {
	slots := 2 << bits.Len(uint(entries))
	f.index = slices.Grow(f.index[:0], slots)[:slots]
	clear(f.index)
	f.each(func(e *Entry, at, _ int) {
		slot, tag := f.find(e)
		*slot = tag | uint64(at)
	})
}

// sift closes the result up over what is void, or not to be kept.
func (f *Folder) sift(keep func(*Entry) bool) {
	end := BlockHeaderBytes
	f.each(func(e *Entry, at, size int) {
		if !keep(e) {
			f.count--
			return
		}
		end += copy(f.result[end:], f.result[at:at+size])
	})
	f.result, f.void = f.result[:end], 0
}

// each visits the entries of the result that are not void.
func (f *Folder) each(visit func(e *Entry, at, size int)) {
	var e Entry
	for at := BlockHeaderBytes; at < len(f.result); {
		size, void, _ := readEntry(f.result[at:], &e) // it was read when it was added
		if !void {
			visit(&e, at, size)
		}
		at += size
	}
}
