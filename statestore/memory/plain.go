package memory

import (
	"encoding/binary"

	"github.com/weir-run/weir/internal/short"
	"github.com/weir-run/weir/statestore"
)

// An entry is plain when it is present, and has its own key and its value in the slab, as nearly all have. Reading one, and giving it another value of the
// same size, decodes its head once: that takes a thirtieth of the instructions off BenchmarkEngine of runtime/taskmanager.

// plainValue is where the value of p stands, and whether an expiry is ahead of it, if p is plain, of e's state, and has a key as long as e's.
func plainValue(p []byte, e *statestore.Entry) (from, to int, expires, ok bool) {
	h := binary.LittleEndian.Uint64(p[4:entryBytes])
	if uint64(uint32(h)) != uint64(e.State)|uint64(len(e.Key))<<16 || uint16(h>>32)&^(flagExpires|flagShared) != 0 {
		return 0, 0, false, false
	}
	from = entryBytes + len(e.Key) + int(h>>32&flagExpires)*expiresBytes
	return from, from + int(h>>48), h>>32&flagExpires != 0, true
}

// readPlain fills e if p is its entry, plain, and alive at now.
func readPlain(p []byte, now int64, e *statestore.Entry) bool {
	from, to, expires, ok := plainValue(p, e)
	if !ok || !short.Equal(p[entryBytes:entryBytes+len(e.Key)], e.Key) {
		return false
	}
	var expiry int64
	if expires {
		if expiry = int64(binary.LittleEndian.Uint64(p[from-expiresBytes:])); expiry <= now {
			return false
		}
	}
	e.Present, e.Expires, e.Value = true, expiry, p[from:to:to]
	return true
}

// writePlain is Backend.write where p is plain and e's entry, the value keeps its size, and the delta has room. False when it has done nothing.
func (t *table) writePlain(p []byte, e *statestore.Entry) bool {
	from, to, expires, ok := plainValue(p, e)
	size := statestore.EntryBytes(e)
	if !ok || !e.Present || to-from != len(e.Value) || expires != (e.Expires != 0) || t.written+size > len(t.block) ||
		!short.Equal(p[entryBytes:entryBytes+len(e.Key)], e.Key) {
		return false
	}
	t.remember(e, p)
	short.Copy(p[from:to], e.Value)
	if expires {
		binary.LittleEndian.PutUint64(p[from-expiresBytes:], uint64(e.Expires))
	}
	mark := markOf(p)
	if mark < t.base {
		mark = t.base + uint32(t.written)
		setMark(p, mark)
		t.written += size
		t.count++
	}
	statestore.PutEntry(t.block[mark-t.base:], e)
	return true
}
