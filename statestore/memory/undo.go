package memory

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxUndoChunk caps the growth of chunks, so that the last one wastes little.
	maxUndoChunk = 256 << 10
	// An undo may take 1/undoShare of the limit, and leaves as much free for state to grow.
	undoShare = 8
	// askedMillis is how long undo stays on after ReadSealed. It covers a reader's pauses.
	askedMillis = 10_000
	// maxSearched limits the search for one entry, which blocks the task, to 1 or 2 ms.
	maxSearched = 16 << 20
	// filterBits take 1/16 of a full chunk's size. Records of 30 bytes set 1/15 of them.
	filterBits = maxUndoChunk / 2
)

// undo logs the previous values of the entries that an epoch changes, for all tables, in order. It
// lets a task roll back to its last checkpoint, and serves committed reads. An epoch has none if it
// changes too much, or if none is needed.
//
// A record has the slab's layout, so most are plain copies (BenchmarkTurn1M). Key and value are
// always inline, an entry that did not exist is flagged as absent, and the mark is replaced by:
//
//	0  2  key group
//	2  2  upper half of the value's length
type undo struct {
	chunks  [][]byte  // all but the last are cut to their used length
	filters []*filter // by chunk; nil if it is small, or began while asked was false
	written int       // bytes used in the last chunk
	bytes   int       // size of all chunks
	always  bool      // keep an undo even without readers
	until   int64     // epochs keep an undo for readers until this time, in Unix ms
	asked   bool      // a reader asked in this epoch, or recently before it
	lost    bool      // this epoch has no undo
}

// filter is a Bloom filter of a chunk's records, with one hash function. Without it, reading a busy
// job's recent change scans megabytes, and blocks the task 4 times as long (BenchmarkBefore).
type filter [filterBits / 64]uint64

func (f *filter) place(hash uint64) (word *uint64, bit uint64) {
	return &f[hash>>38%uint64(len(f))], 1 << (hash >> 32 % 64)
}

func newUndo(always bool) undo { return undo{always: always, lost: !always} }

// remember logs p before its first change in the epoch. p is nil if e's state and key are new. It
// does nothing during a load, which belongs to no epoch.
func (t *table) remember(e *statestore.Entry, p []byte) {
	if !t.undo.lost { // note is separate so that this check is inlined
		t.note(e, p)
	}
}

func (t *table) note(e *statestore.Entry, p []byte) {
	if t.block == nil || p != nil && markOf(p) >= t.base {
		return
	}
	if p != nil && flagsOf(p)&(flagKeyRef|flagLarge) == 0 {
		size := sizeOf(p)
		if to := t.undo.take(t.arena, size, e.Hash); to != nil {
			copy(to, p[:size])
			binary.LittleEndian.PutUint32(to, uint32(t.group))
		}
		return
	}
	if p == nil {
		t.noteValue(e, flagAbsent, 0, nil)
		return
	}
	t.noteValue(e, flagsOf(p)&flagExpires, expiresOf(p), t.value(p))
}

// noteValue logs a previous value of e's state and key.
func (t *table) noteValue(e *statestore.Entry, flags uint16, expires int64, value []byte) {
	size := entryBytes + len(e.Key) + len(value)
	if expires != 0 {
		size += expiresBytes
	}
	to := t.undo.take(t.arena, size, e.Hash)
	if to == nil {
		return
	}
	binary.LittleEndian.PutUint16(to, uint16(t.group))
	binary.LittleEndian.PutUint16(to[2:], uint16(len(value)>>16))
	binary.LittleEndian.PutUint16(to[4:], e.State)
	binary.LittleEndian.PutUint16(to[6:], uint16(len(e.Key)))
	setFlags(to, flags)
	setValueLen(to, len(value))
	copy(to[entryBytes:], e.Key)
	if expires != 0 {
		binary.LittleEndian.PutUint64(to[afterKey(to):], uint64(expires))
	}
	copy(to[size-len(value):], value)
}

// take allocates a record for a key's hash. If it cannot, it drops the undo and returns nil.
func (u *undo) take(a *arena, size int, hash uint64) []byte {
	last := len(u.chunks) - 1
	if last < 0 || u.written+size > len(u.chunks[last]) {
		next := size
		if last >= 0 {
			next = max(size, min(2*len(u.chunks[last]), maxUndoChunk))
		}
		u.close()
		var chunk []byte
		err := statestore.ErrFull
		if room := a.limit / undoShare; int64(u.bytes+next) <= room && a.bytes()+int64(next) <= a.limit-room {
			chunk, err = a.take(next)
		}
		if err != nil {
			u.lost = true
			u.free(a)
			return nil
		}
		u.chunks, u.bytes = append(u.chunks, chunk), u.bytes+len(chunk)
		last++
		if u.filters = append(u.filters, nil); u.asked && len(chunk) == maxUndoChunk {
			u.filters[last] = new(filter)
		}
	}
	if f := u.filters[last]; f != nil {
		word, bit := f.place(hash)
		*word |= bit
	}
	u.written += size
	return u.chunks[last][u.written-size : u.written]
}

func (u *undo) free(a *arena) {
	for _, chunk := range u.chunks {
		a.put(chunk)
	}
	u.chunks, u.filters = nil, nil
}

// close cuts the last chunk to its used length.
func (u *undo) close() {
	if last := len(u.chunks) - 1; last >= 0 {
		u.chunks[last] = u.chunks[last][:u.written]
	}
	u.written = 0
}

// seal returns the epoch's undo, and starts an empty one if the next epoch needs it.
func (u *undo) seal(now int64) undo {
	u.close()
	sealed := *u
	*u = undo{always: u.always, until: u.until, asked: now < u.until, lost: !u.always && now >= u.until}
	return sealed
}

// ask turns undo on for the next epochs, and for the open one if it is still unchanged.
func (u *undo) ask(now int64, unchanged bool) {
	u.until, u.asked = now+askedMillis, true
	u.lost = u.lost && !unchanged
}

// before sets a changed entry to its value before the epoch; see statestore.Sealed.
func (u *undo) before(e *statestore.Entry) bool {
	if u.lost || u.bytes > maxSearched {
		return false
	}
	for i, f := range u.filters {
		if f != nil {
			if word, bit := f.place(e.Hash); *word&bit == 0 {
				continue
			}
		}
		for r := range u.records(i) {
			if r.group() == e.Group && stateOf(r) == e.State && bytes.Equal(r.key(), e.Key) {
				was := r.entry()
				e.Present, e.Expires, e.Value = was.Present, was.Expires, was.Value
				return true
			}
		}
	}
	return false
}

// records yields the records of chunk i in order.
func (u *undo) records(i int) iter.Seq[record] {
	return func(yield func(record) bool) {
		chunk := u.chunks[i]
		if i == len(u.chunks)-1 && u.written > 0 {
			chunk = chunk[:u.written]
		}
		for len(chunk) > 0 {
			end := sizeOf(chunk) + int(binary.LittleEndian.Uint16(chunk[2:]))<<16
			if !yield(record(chunk[:end:end])) {
				return
			}
			chunk = chunk[end:]
		}
	}
}

// record is an entry's previous value; see undo.
type record []byte

func (r record) group() functions.KeyGroup {
	return functions.KeyGroup(binary.LittleEndian.Uint16(r))
}

func (r record) key() []byte { return r[entryBytes:afterKey(r)] }

func (r record) entry() statestore.Entry {
	at := afterKey(r)
	if flagsOf(r)&flagExpires != 0 {
		at += expiresBytes
	}
	return statestore.Entry{
		Group: r.group(), State: stateOf(r), Key: r.key(), Value: r[at:], Present: flagsOf(r)&flagAbsent == 0, Expires: expiresOf(r),
	}
}

// blocks encodes the records as one block per key group.
func (u *undo) blocks() (blocks []statestore.Block) {
	groups := map[functions.KeyGroup]*statestore.BlockWriter{}
	for i := range u.chunks {
		for r := range u.records(i) {
			group := r.group()
			if groups[group] == nil {
				groups[group] = statestore.NewBlockWriter(group, nil)
			}
			e := r.entry()
			groups[group].Add(&e)
		}
	}
	for group, block := range groups {
		blocks = append(blocks, statestore.Block{Group: group, Bytes: block.Bytes()})
	}
	return blocks
}
