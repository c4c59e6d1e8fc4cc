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
	// offsetBits of an index slot hold the entry's offset (up to 1 TiB). The rest hold hash bits.
	offsetBits = 40
	// minVoidBytes keeps a small result from being compacted early, which would save little.
	minVoidBytes = 64 << 10
)

// Fold compacts one key group's blocks, oldest first, into a base block. The newest entry of each
// state and key wins. Entries that are deleted or expired at now (Unix ms) are dropped. Empty
// blocks are skipped, and if all are empty it returns nil. It needs up to twice the memory of the
// newest entries, plus 16 to 32 bytes for each.
func Fold(now int64, base []byte, deltas ...[]byte) ([]byte, error) {
	return new(Folder).Pick(now, nil, append([][]byte{base}, deltas...)...)
}

// Merge is like Fold, but merges deltas into one delta, and so keeps deletes. The newest entry also
// wins within a block.
func Merge(deltas ...[]byte) ([]byte, error) { return new(Folder).Merge(deltas...) }

// Folder compacts key groups with reused buffers, so a result is valid until the next call. The
// zero value is ready to use.
//
// Each entry is copied straight to the result, over its predecessor if the size is equal. Lookups
// thus stay in the CPU cache, however many deltas there are; see BenchmarkFoldDeltas.
type Folder struct {
	result []byte
	index  []uint64 // open addressing, power-of-two size, at most half full; a Go map would copy keys
	count  int      // of states and keys
	void   int      // bytes of void entries in result
	plain  bool     // no entry of result is void, deleted, or expires
	seed   maphash.Seed
}

// Pick is a faster Fold of the entries that wanted selects by state and key. nil selects all.
func (f *Folder) Pick(now int64, wanted func(*Entry) bool, blocks ...[]byte) ([]byte, error) {
	return f.fold(blocks, wanted, func(e *Entry) bool { return e.Present && (e.Expires == 0 || e.Expires > now) })
}

// Merge is like the function Merge.
func (f *Folder) Merge(deltas ...[]byte) ([]byte, error) {
	return f.fold(deltas, nil, all)
}

func all(*Entry) bool { return true }

// fold collects the newest wanted entries and filters them with keep, which must accept every
// present entry without an expiry.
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

// largest checks all headers, and returns the highest entry count and size of any block.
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

// find returns the slot for e's state and key, which holds 0 if it is new, and its hash bits.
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

// encodes reports whether the validated entry at the start of b has e's state and key.
func encodes(b []byte, e *Entry) bool {
	head := binary.LittleEndian.Uint64(b)
	key := b[entryHeaderBytes:]
	if head>>32&markExpires != 0 {
		key = key[expiresBytes:]
	}
	return uint32(head) == uint32(e.State)|uint32(len(e.Key))<<16 && string(key[:len(e.Key)]) == string(e.Key)
}

// reindex rebuilds the index of the result, with room for a number of entries.
func (f *Folder) reindex(entries int) {
	slots := 2 << bits.Len(uint(entries))
	f.index = slices.Grow(f.index[:0], slots)[:slots]
	clear(f.index)
	f.each(func(e *Entry, at, _ int) {
		slot, tag := f.find(e)
		*slot = tag | uint64(at)
	})
}

// sift compacts the result, dropping void entries and those that keep rejects.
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
		size, void, _ := readEntry(f.result[at:], &e) // validated when it was added
		if !void {
			visit(&e, at, size)
		}
		at += size
	}
}
