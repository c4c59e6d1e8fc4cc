package memory

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxUndoChunk is where the chunks of an undo stop to grow: what is left of the last one is little then, beside the others.
	maxUndoChunk = 256 << 10
	// undoShare is which part of a backend's memory an undo may take, and leaves free: the rest is for state, which fails without room.
	undoShare = 8
	// askedMillis is for how long epochs have an undo after somebody has asked for what an entry was: as long as who looks at a job may pause.
	askedMillis = 10_000
	// maxSearched bounds what is looked through for one entry, while the task waits: a millisecond or two.
	maxSearched = 16 << 20
	// filterBits are a sixteenth of a whole chunk, and records of 30 bytes set a fifteenth of them.
	filterBits = maxUndoChunk / 2
)

// undo is what entries were before the epoch changed them, those of all tables in the order of the changes: a task that ends between
// two checkpoints is taken back by it, and a read finds what is committed. An epoch has none when it changes too much, or nobody needs one.
//
// A record is the entry as the slab has it, so that most are copied as they are (BenchmarkTurn1M), but for
//
//	0  2  key group, and
//	2  2  upper half of the value's length
//
// in place of the mark, and with key and value in it wherever they are. An entry that was not there is flagged as absent.
type undo struct {
	chunks  [][]byte  // each as long as what it holds, but for the last
	filters []*filter // by chunk; nil for one that is small, or was begun while nobody asked
	written int       // of the last
	bytes   int       // of all
	always  bool      // also when nobody asks
	until   int64     // unix ms: so long epochs have one because somebody has asked
	asked   bool      // in this epoch, or it is one of these
	lost    bool      // there is none of this epoch
}

// filter has a bit set for the hash of each record of a chunk: a Bloom filter with one function. Without it a read of what a busy job has just changed looks
// through megabytes, and the task waits four times as long (BenchmarkBefore).
type filter [filterBits / 64]uint64

func (f *filter) place(hash uint64) (word *uint64, bit uint64) {
	return &f[hash>>38%uint64(len(f))], 1 << (hash >> 32 % 64)
}

func newUndo(always bool) undo { return undo{always: always, lost: !always} }

// remember notes the entry p, ahead of its first change in the epoch; p is nil when there is none of e's state and key. While a table
// is loaded there is no epoch.
func (t *table) remember(e *statestore.Entry, p []byte) {
	if !t.undo.lost { // apart, so that it is inlined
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

// noteValue makes the record of what e's state and key had.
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

// take returns room for the record of a key with this hash; nil when there is none.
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

// close cuts the last chunk to what it holds.
func (u *undo) close() {
	if last := len(u.chunks) - 1; last >= 0 {
		u.chunks[last] = u.chunks[last][:u.written]
	}
	u.written = 0
}

// seal ends the epoch: the next one begins with an empty undo, or with none.
func (u *undo) seal(now int64) undo {
	u.close()
	sealed := *u
	*u = undo{always: u.always, until: u.until, asked: now < u.until, lost: !u.always && now >= u.until}
	return sealed
}

// ask has the epochs to come have an undo for a while, and the open one when nothing has changed in it yet.
func (u *undo) ask(now int64, unchanged bool) {
	u.until, u.asked = now+askedMillis, true
	u.lost = u.lost && !unchanged
}

// before gives an entry that the epoch has changed what it had until then; see statestore.Sealed.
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

// records yields those of a chunk, in the order of the changes.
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

// record is an entry as it was; see undo.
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

// blocks are the records as blocks of their key groups.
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
