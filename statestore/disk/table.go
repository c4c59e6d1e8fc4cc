package disk

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// onDisk marks a reference to a record; see log.go. Other references are a chunk's sequence
	// number modulo 2^20, and the offset in units.
	onDisk     = 1 << 31
	offsetBits = 11
	numberBits = 31 - offsetBits
	// Chunk numbers and marks start just before they wrap, like Linux's jiffies, so all tests wrap.
	firstChunk = 1<<numberBits - 3
	firstBase  = maxBase - 32<<10
)

// table is one key group: its entries in memory (in chunks, oldest first) and on disk, an index of
// both, and the epoch's delta.
type table struct {
	group   functions.KeyGroup
	account *account
	seed    seed
	index
	log
	chunks   []chunk
	first    uint32 // number of chunks[0]
	open     int    // the chunk that takes small entries; -1: none
	grain    int    // its size
	held     int    // bytes of all chunks
	lapsed   int64  // the latest expiry time of any reclaimed entry
	expiring bool   // there may be entries that expire
	kept     []kept
	imaged   bool  // an image was taken of it
	behind   int64 // bytes of blocks since that image
	delta
}

// kept counts a table's entries of one state, on disk and in memory.
type kept struct {
	State uint16
	statestore.Kept
}

func newTable(group functions.KeyGroup, a *account, f *file) *table {
	return &table{
		group: group, account: a, seed: newSeed(), first: firstChunk, open: -1,
		log: log{file: f, writing: -1}, delta: delta{base: firstBase},
	}
}

func (t *table) tag(state uint16, key []byte) uint32 {
	return uint32(t.seed.hash(key)) + uint32(state)*0x9E3779B1
}

// lookup finds an entry in memory. If p is nil, stored reports whether it may be on disk.
func (t *table) lookup(tag uint32, state uint16, key []byte) (p packed, stored bool) {
	if t.used == 0 {
		return nil, false
	}
	for at := t.home(tag); t.slots[at] != 0; at = t.next(at) {
		slot := t.slots[at]
		if uint32(slot>>32) != tag {
			continue
		}
		if slot&onDisk != 0 {
			stored = true
		} else if p := t.at(uint32(slot)); p.is(state, key) {
			return p, false
		}
	}
	return nil, stored
}

// slotOf returns the index slot of an entry in memory.
func (t *table) slotOf(tag uint32, p packed) int {
	for at := t.home(tag); ; at = t.next(at) {
		if slot := t.slots[at]; uint32(slot>>32) == tag && slot&onDisk == 0 && &t.at(uint32(slot))[0] == &p[0] {
			return at
		}
	}
}

func (t *table) at(ref uint32) packed {
	n := (ref>>offsetBits - t.first) & (1<<numberBits - 1)
	return t.chunks[n].bytes[ref&(1<<offsetBits-1)*unit:]
}

// put updates the entry p, or inserts one if p is nil. Deleting a missing entry returns nil.
func (t *table) put(e *statestore.Entry, p packed) (packed, error) {
	if p == nil || p.has(flagDead) { // an earlier write in the batch may have added or moved it
		p, _ = t.lookup(t.tag(e.State, e.Key), e.State, e.Key)
	}
	if !e.Present && (p == nil || p.has(flagAbsent)) {
		return nil, nil
	}
	keys, bytes := 0, 0
	if p != nil && !p.has(flagAbsent) {
		keys, bytes = -1, -p.keyLen()-p.valueLen()
	}
	if e.Present {
		keys, bytes = keys+1, bytes+len(e.Key)+len(e.Value)
	}
	t.tally(e.State, keys, bytes)
	t.expiring = t.expiring || e.Expires != 0
	if p == nil {
		return t.insert(e)
	}
	t.detach(p)
	if size := sizeOf(e); size > p.size() {
		tag := t.tag(p.state(), p.key())
		to, ref, err := t.alloc(size)
		if err != nil {
			return nil, err
		}
		to.setMark(p.mark())
		to[6] = p[6]
		t.slots[t.slotOf(tag, p)] = slotOf(tag, ref)
		p[6] |= flagDead
		p = to
	}
	p.set(e, flagTouched)
	return p, nil
}

func (t *table) insert(e *statestore.Entry) (packed, error) {
	if err := t.reserve(1); err != nil {
		return nil, err
	}
	p, ref, err := t.alloc(sizeOf(e))
	if err != nil {
		return nil, err
	}
	p.set(e, 0)
	t.index.add(t.tag(e.State, e.Key), ref)
	return p, nil
}

// detach releases the disk record of an entry that is about to change or be removed.
func (t *table) detach(p packed) {
	if p.has(flagStored) {
		p[6] &^= flagStored
		t.release(p.tail(), recordBytes(p))
	}
}

func (t *table) reserve(n int) error {
	bytes, err := t.index.reserve(n)
	t.account.chargeIndex(bytes)
	return err
}

func (t *table) alloc(size int) (packed, uint32, error) {
	at := t.open
	if size > maxPacked || at < 0 || t.chunks[at].end+size > len(t.chunks[at].bytes) {
		want := chunkHead + size
		if size <= maxPacked {
			for t.grain = max(4*t.grain, firstChunkBytes); t.grain < want; {
				t.grain *= 4
			}
			t.grain = min(t.grain, chunkBytes)
			want = t.grain
		}
		if len(t.chunks) == 1<<numberBits {
			return nil, 0, fmt.Errorf("%w: a key group has a million large values in memory; create a new job with more keyGroups", statestore.ErrFull)
		}
		at = len(t.chunks)
		if err := t.grow(want); err != nil {
			return nil, 0, err
		}
		if size <= maxPacked {
			t.open = at
		}
	}
	c := &t.chunks[at]
	ref := (t.first+uint32(at))&(1<<numberBits-1)<<offsetBits | uint32(c.end/unit)
	p := packed(c.bytes[c.end:])
	c.end += size
	p.init(size)
	return p, ref, nil
}

func (t *table) grow(size int) error {
	c, err := t.account.take(size)
	if err != nil {
		return err
	}
	t.chunks, t.held = append(t.chunks, c), t.held+size
	return nil
}

// entries yields the entries in memory, including tombstones.
func (t *table) entries(yield func(packed) bool) {
	for i := range t.chunks {
		for p := range t.chunks[i].entries {
			if !yield(p) {
				return
			}
		}
	}
}

func (c *chunk) entries(yield func(packed) bool) {
	for at := chunkHead; at < c.end; {
		p := packed(c.bytes[at:])
		at += p.size()
		if !p.has(flagDead) && !yield(p) {
			return
		}
	}
}

// shift frees the oldest chunk, which must no longer be referenced.
func (t *table) shift() {
	t.held -= len(t.chunks[0].bytes)
	t.account.give(t.chunks[0])
	t.chunks[0] = chunk{}
	t.chunks = t.chunks[1:]
	t.first++
	t.open = max(t.open-1, -1)
	if len(t.chunks) == 0 { // memory is short
		t.grain = 0
	}
}

func (t *table) free() error {
	for _, c := range t.chunks {
		t.account.give(c)
	}
	t.account.chargeIndex(-slotBytes * len(t.slots))
	t.chunks, t.open = nil, -1
	t.log.free()
	return t.index.free()
}

// moveTo transfers the table's memory usage to another account.
func (t *table) moveTo(a *account) {
	for account, sign := range map[*account]int{t.account: -1, a: 1} {
		account.charge(sign * t.held)
		account.chargeIndex(sign * slotBytes * len(t.slots))
	}
	t.account = a
}

// keptOf returns the counts for a state. t may be nil.
func (t *table) keptOf(state uint16) statestore.Kept {
	if t != nil {
		for i := range t.kept {
			if t.kept[i].State == state {
				return t.kept[i].Kept
			}
		}
	}
	return statestore.Kept{}
}

// lapse updates the counts for an expired entry. Expiry is not recorded in deltas.
func (t *table) lapse(p packed) {
	t.tally(p.state(), -1, -p.keyLen()-p.valueLen())
	t.lapsed = max(t.lapsed, p.expires())
}

// tally adjusts the counts for a state.
func (t *table) tally(state uint16, keys, bytes int) {
	for i := range t.kept {
		if t.kept[i].State == state {
			t.kept[i].Keys += int64(keys)
			t.kept[i].Bytes += int64(bytes)
			return
		}
	}
	t.kept = append(t.kept, kept{state, statestore.Kept{Keys: int64(keys), Bytes: int64(bytes)}})
}
