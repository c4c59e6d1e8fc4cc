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
	// maxBase is where marks start again: every entry is visited once per 2 GiB of deltas.
	maxBase = math.MaxUint32 - maxDeltaBytes
	// minVoidBytes keeps small deltas from being rewritten, which would save little.
	minVoidBytes = 4 << 10
	// aheadBytes is how far behind its end a block is fetched, for the changes of later batches: a processor follows a few streams by itself, and not one
	// for each key group. BenchmarkEngine of runtime/taskmanager takes 2 % less than when the end itself is fetched.
	aheadBytes = 96
)

// delta is the block of what changed in one table since the last seal. It is written as entries change, while they are
// hot; sealing only takes it away.
//
// The mark of an entry is base plus the offset of its record, and base moves past all marks at every seal: so a mark of
// at least base tells that the entry has a record in this epoch, and where. A changed value of the same size overwrites
// the record; any other makes it void and appends, and when void records outweigh the rest the block is rewritten.
type delta struct {
	base    uint32
	block   []byte // nil before the first write of an epoch
	written int
	count   int
	void    int // bytes
	last    int // size of the last epoch's block: what the next one starts with
	deleted []uint32
}

// amend puts a value into the record that its entry p has in this epoch, if it has one. The value before had the same size, so
// the record does too and is not read: that is a cache miss, a tenth of a write to one of a million keys (BenchmarkUpdate).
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

// record notes a change of the entry p. The entry's key, value and expiry are e's.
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

// extend makes room for size more bytes: it leaves void records out if they are many, else it doubles the block.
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

// encoded is the block with its header.
func (t *table) encoded() []byte {
	block := t.block[:t.written:t.written]
	statestore.PutBlockHeader(block, t.group, t.count)
	return block
}

// seal completes the block and takes it away.
func (t *table) seal() statestore.Block {
	sealed := t.encoded()
	t.base += uint32(t.written)
	t.last = t.written
	t.forgetDeletions()
	t.block = nil
	return statestore.Block{Group: t.group, Bytes: sealed}
}

// warmRecords fetches the places in deltas that changes of the first window of these entries go to, all at once: the record that one has in this epoch, else what comes behind the end of
// its block. Writes that miss the cache wait for one another: in scenario throughput Write takes 10 % of the time with it, and 12 without.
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

// recordAt is a place of the block; nil behind its end.
func (d *delta) recordAt(at int) *byte {
	if uint(at) >= uint(len(d.block)) {
		return nil
	}
	return &d.block[at]
}
