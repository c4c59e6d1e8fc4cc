package memory

import (
	"fmt"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

const (
	// maxDeltaBytes bounds one key group's delta of one epoch, so that marks stay within 32 bits.
	maxDeltaBytes = 1 << 30
	// maxBase is where marks wrap, which visits every entry once per 2 GiB of deltas.
	maxBase = math.MaxUint32 - maxDeltaBytes
	// minVoidBytes keeps small deltas from being rewritten, which would save little.
	minVoidBytes = 4 << 10
	// aheadBytes is how far past a block's end to prefetch for later batches. The CPU cannot track
	// a stream per key group. It saves 2% in BenchmarkEngine of runtime/taskmanager over using 0.
	aheadBytes = 96
)

// delta is the block of a table's changes since the last seal. Each write updates it while the
// entry is in the CPU cache, so sealing only hands it over.
//
// An entry's mark is base plus the offset of its record, and each seal moves base past all marks.
// So a mark of at least base locates the entry's record in this epoch. A change of equal size
// overwrites the record. Any other voids it and appends. A mostly void block is rewritten.
type delta struct {
	base    uint32
	block   []byte // nil before the first write of an epoch
	written int
	count   int
	void    int // bytes
	last    int // size of the previous block, used as the initial capacity
	deleted []uint32
}

// amend overwrites p's record in this epoch, if it has one. The value's size must be unchanged. It
// avoids reading the record, a cache miss that costs 10% of BenchmarkUpdate at a million keys.
func (t *table) amend(p []byte, e *statestore.Entry) bool {
	mark := markOf(p)
	if mark < t.base {
		return false
	}
	if e.Expires != 0 {
		statestore.PutEntry(t.block[mark-t.base:], e)
		return true
	}
	at := int(mark-t.base) + statestore.EntryBytes(e)
	copy(t.block[at-len(e.Value):at], e.Value)
	return true
}

// record writes the change e to the block, and marks its stored entry p.
func (t *table) record(p []byte, e *statestore.Entry) error {
	size := statestore.EntryBytes(e)
	if mark := markOf(p); mark >= t.base {
		old := t.block[mark-t.base:]
		n := statestore.EntryLen(old)
		if n == size {
			statestore.PutEntry(old, e)
			return nil
		}
		if int(mark-t.base)+n == t.written { // the last record can change its size
			t.written -= n
		} else {
			statestore.VoidEntry(old)
			t.void += n
		}
		t.count--
	}
	if t.written+size > len(t.block) {
		setMark(p, 0)
		if err := t.extend(size); err != nil {
			return err
		}
	}
	setMark(p, t.base+uint32(t.written))
	statestore.PutEntry(t.block[t.written:], e)
	t.written += size
	t.count++
	return nil
}

// begin prepares for the first write of an epoch.
func (t *table) begin() error {
	if err := t.purge(); err != nil {
		return err
	}
	if err := t.compact(); err != nil {
		return err
	}
	if t.timers != nil {
		if err := t.timers.compact(t.arena, busyParts); err != nil {
			return err
		}
	}
	if t.base > maxBase {
		t.restartMarks()
	}
	block, err := t.arena.take(max(t.last, statestore.BlockHeaderBytes))
	if err != nil {
		return err
	}
	t.block, t.written, t.count, t.void = block, statestore.BlockHeaderBytes, 0, 0
	return nil
}

func (t *table) restartMarks() {
	for _, slot := range t.slots {
		if slot != 0 {
			setMark(t.at(uint32(slot)), 0)
		}
	}
	if t.timers != nil {
		for _, ref := range t.timers.all {
			setMark(t.timers.at(ref), 0)
		}
	}
	t.base = 1
}

// extend makes room for size more bytes, by dropping void records if many, or else by doubling.
func (t *table) extend(size int) error {
	keep, room := t.written+size, 2*t.written
	rewrite := t.void > minVoidBytes && 2*t.void > t.written
	if rewrite {
		keep -= t.void
		room = 2 * keep
	}
	if keep > maxDeltaBytes {
		return fmt.Errorf("%w: changes of key group %d in one epoch exceed %d bytes", statestore.ErrFull, t.group, maxDeltaBytes)
	}
	block, err := t.arena.take(max(keep, min(room, maxDeltaBytes)))
	if err != nil {
		return err
	}
	if rewrite {
		t.rewrite(block)
	} else {
		copy(block, t.block[:t.written])
	}
	t.arena.put(t.block)
	t.block = block
	return nil
}

// rewrite copies the records that are not void, and marks their entries.
func (t *table) rewrite(block []byte) {
	statestore.PutBlockHeader(t.block[:t.written], t.group, t.count)
	at := statestore.BlockHeaderBytes
	t.forgetDeletions()
	for e, err := range statestore.Entries(t.block[:t.written]) {
		if err != nil {
			panic(fmt.Sprintf("memory: delta of key group %d: %v", t.group, err))
		}
		switch mark := t.base + uint32(at); {
		case !isTimer(&e):
			_, ref := t.find(&e, t.tag(e.State, e.Key, functions.Hash(e.Key)))
			setMark(t.at(ref), mark)
		case e.Present:
			setMark(t.timer(e.Key), mark)
		default:
			t.timers.deleted.add(deletion{timerTag(e.Key), mark})
		}
		statestore.PutEntry(block[at:], &e)
		at += statestore.EntryBytes(&e)
	}
	t.written, t.void = at, 0
}

// encoded returns the block with its header.
func (t *table) encoded() []byte {
	block := t.block[:t.written:t.written]
	statestore.PutBlockHeader(block, t.group, t.count)
	return block
}

// seal completes the block and hands it over.
func (t *table) seal() statestore.Block {
	sealed := t.encoded()
	t.base += uint32(t.written)
	t.last = t.written
	t.forgetDeletions()
	t.block = nil
	return statestore.Block{Group: t.group, Bytes: sealed}
}

// warmRecords prefetches where the first window of entries will be written in their deltas: the
// existing record, or past the block's end. Writes that miss the cache wait for each other. It cuts
// Write from 12% to 10% of scenario throughput.
func warmRecords(seen []candidate) {
	var cold [window]*byte
	seen = seen[:min(len(seen), window)]
	for i := range seen {
		c := &seen[i]
		t := c.table
		if len(c.entry) < entryBytes || c.frees != t.frees {
			continue
		}
		at := t.written + aheadBytes
		if mark := markOf(c.entry); mark >= t.base {
			at = int(mark-t.base) + entryBytes + keyLenOf(c.entry)
		}
		cold[i] = t.recordAt(at)
	}
	prefetch.All(cold[:len(seen)])
}

// recordAt returns the address of an offset in the block, or nil if it is out of range.
func (d *delta) recordAt(at int) *byte {
	if uint(at) >= uint(len(d.block)) {
		return nil
	}
	return &d.block[at]
}
