package disk

import (
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/statestore"
)

const (
	// maxDeltaBytes limits a key group's delta, which is always in memory. Marks must fit 32 bits.
	maxDeltaBytes = 1 << 30
	// maxBase is where marks wrap, which visits every entry in memory once per 2 GiB of changes.
	maxBase = math.MaxUint32 - maxDeltaBytes
	// minVoidBytes keeps small deltas from being rewritten, which would save little.
	minVoidBytes = 64 << 10
)

// delta is the block of a table's changes since the last seal. Each write updates it.
//
// An entry's mark is base plus the offset of its record in the block, and each seal moves base past
// all marks. An evicted entry keeps its mark on disk. If it loses the mark and changes again in the
// same epoch, the block has two records for it, and the later one wins. Such a block is "torn", and
// sealing deduplicates it.
type delta struct {
	base  uint32
	block []byte // nil before the first change of an epoch
	count int
	void  int  // bytes of replaced records
	away  bool // an entry with a record has been evicted
	torn  bool // such an entry has lost its mark
	last  int  // size of the previous block, used as the initial capacity
}

// begin prepares for the first change of an epoch.
func (t *table) begin() {
	if t.base > maxBase {
		t.unmark()
	}
	t.block = make([]byte, statestore.BlockHeaderBytes, max(t.last, 2*statestore.BlockHeaderBytes))
	t.count, t.void, t.away, t.torn = 0, 0, false, false
}

// unmark invalidates all marks and resets base.
func (t *table) unmark() {
	for p := range t.entries {
		p.setMark(0)
	}
	t.log.unmark()
	t.base = 1
}

// recorded reports whether the epoch's block has a record of p.
func (t *table) recorded(p packed) bool { return t.block != nil && p.mark() >= t.base }

// record writes the change e to the block, and marks its stored entry p.
func (t *table) record(p packed, e *statestore.Entry) error {
	size := statestore.EntryBytes(e)
	if mark := p.mark(); mark >= t.base {
		old := t.block[mark-t.base:]
		n := statestore.EntryLen(old)
		if n == size {
			statestore.PutEntry(old, e)
			return nil
		}
		statestore.VoidEntry(old)
		t.void += n
		t.count--
		p.setMark(0)
		if t.void > minVoidBytes && 2*t.void > len(t.block) {
			t.rewrite()
		}
	}
	at := len(t.block)
	if at+size > maxDeltaBytes {
		return fmt.Errorf("%w: changes of key group %d in one epoch exceed %d bytes", statestore.ErrFull, t.group, maxDeltaBytes)
	}
	t.block = slices.Grow(t.block, size)[:at+size]
	statestore.PutEntry(t.block[at:], e)
	p.setMark(t.base + uint32(at))
	t.count++
	return nil
}

// rewrite drops void records from the block. This invalidates the marks of entries on disk.
func (t *table) rewrite() {
	statestore.PutBlockHeader(t.block, t.group, t.count)
	t.torn = t.torn || t.away
	if t.base += uint32(len(t.block)); t.base > maxBase {
		t.unmark()
	}
	block := make([]byte, statestore.BlockHeaderBytes, len(t.block)-t.void+minVoidBytes)
	for e, err := range statestore.Entries(t.block) {
		if err != nil {
			panic(fmt.Sprintf("disk: delta of key group %d: %v", t.group, err))
		}
		at := len(block)
		if p, _ := t.lookup(t.tag(e.State, e.Key), e.State, e.Key); p != nil {
			t.detach(p) // its record on disk has the old mark
			p.setMark(t.base + uint32(at))
		}
		block = block[:at+statestore.EntryBytes(&e)]
		statestore.PutEntry(block[at:], &e)
	}
	t.block, t.void = block, 0
}

// changed reports whether the epoch's block has a record of e.
func (t *table) changed(e *statestore.Entry) bool {
	if t.block == nil {
		return false
	}
	statestore.PutBlockHeader(t.block, t.group, t.count)
	return statestore.Changed([]statestore.Block{{Group: t.group, Bytes: t.block}}, e)
}

// encoded returns the block with its header and one record per entry.
func (t *table) encoded() []byte {
	statestore.PutBlockHeader(t.block, t.group, t.count)
	if !t.torn {
		return t.block
	}
	merged, err := statestore.Merge(t.block)
	if err != nil {
		panic(fmt.Sprintf("disk: delta of key group %d: %v", t.group, err))
	}
	return merged
}

// seal completes the block and hands it over.
func (t *table) seal() statestore.Block {
	s := statestore.Block{Group: t.group, Bytes: t.encoded()}
	t.base += uint32(len(t.block))
	t.last, t.block = len(t.block), nil
	return s
}

// sealed seals the dirty tables. The blocks are sorted by key group, and garbage collected.
func sealed(dirty []*table) statestore.Sealed {
	s := statestore.Sealed{Release: func() {}}
	for _, t := range dirty {
		if t.count == 0 {
			t.block = nil
			continue
		}
		s.Blocks = append(s.Blocks, t.seal())
	}
	slices.SortFunc(s.Blocks, func(x, y statestore.Block) int { return int(x.Group) - int(y.Group) })
	return s
}
