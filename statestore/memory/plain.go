package memory

import (
	"encoding/binary"

	"github.com/weir-run/weir/internal/base/short"
	"github.com/weir-run/weir/statestore"
)

// Nearly all entries are "plain": present, with key and value inline in the slab. This fast path
// decodes their header once, which saves 5% of the instructions in BenchmarkEngine of
// runtime/taskmanager.

// plainValue returns the offset and size of p's value, and whether an expiry precedes it. ok
// reports whether p is plain and has e's state and key length.
func plainValue(p []byte, e *statestore.Entry) (from, size int, expires, ok bool) {
	h := binary.LittleEndian.Uint64(head(p)[4:])
	const free = (flagExpires|flagShared)<<32 | 0xFFFF<<48 // these flags, and the length of the value
	from = entryBytes + len(e.Key) + int(h>>32&flagExpires)*expiresBytes
	return from, int(h >> 48), h>>32&flagExpires != 0, h&^free == uint64(e.State)|uint64(len(e.Key))<<16
}

// readPlain fills entries up to the first whose candidate is not a plain, unexpired match, and
// returns how many it filled.
func readPlain(found []candidate, now int64, entries []statestore.Entry) int {
	entries = entries[:len(found)]
	for i := range found {
		p, e := found[i].entry, &entries[i]
		if len(p) < entryBytes {
			return i
		}
		from, size, expires, ok := plainValue(p, e)
		if !ok || !short.Equal(p, entryBytes, e.Key) {
			return i
		}
		var expiry int64
		if expires {
			if expiry = int64(binary.LittleEndian.Uint64(p[from-expiresBytes:])); expiry <= now {
				return i
			}
		}
		e.Present, e.Expires, e.Value = true, expiry, p[from:from+size:from+size]
	}
	return len(found)
}

// writePlain is the fast path of Backend.write. It writes entries while they match plain
// candidates, keep their size and fit in the delta, and returns how many it wrote.
func writePlain(seen []candidate, entries []statestore.Entry) int {
	entries = entries[:min(len(entries), len(seen))]
	for i := range entries {
		c, e := &seen[i], &entries[i]
		p, t := c.entry, c.table
		if len(p) < entryBytes || c.group != e.Group || c.frees != t.frees || !e.Present {
			return i
		}
		from, size, expires, ok := plainValue(p, e)
		end := t.written + statestore.EntryBytes(e)
		if !ok || size != len(e.Value) || expires != (e.Expires != 0) || end > len(t.block) || !short.Equal(p, entryBytes, e.Key) {
			return i
		}
		t.remember(e, p)
		short.Copy(p, from, e.Value)
		if expires {
			binary.LittleEndian.PutUint64(p[from-expiresBytes:], uint64(e.Expires))
		}
		mark := markOf(p)
		if mark < t.base {
			mark = t.base + uint32(t.written)
			setMark(p, mark)
			t.written = end
			t.count++
		}
		statestore.PutEntry(t.block[mark-t.base:], e)
	}
	return len(entries)
}
