package memory

import (
	"encoding/binary"
	"hash/maphash"
	"slices"
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

// minCompactBytes keeps small tables from compacting, which would save little.
const minCompactBytes = 64 << 10

// table holds one key group's entries. Each entry but a timer has one slot, and the states of a key
// share its bytes. Only the task's goroutine, or one loader, uses it.
type table struct {
	index
	slab
	delta
	timers   *timers // nil until there is one
	arena    *arena
	undo     *undo // of its backend
	group    functions.KeyGroup
	seed     *maphash.Seed // nil until hash flooding is suspected
	live     int
	kept     []keptState // of live entries
	lastKept int         // the last index used in kept; consecutive changes mostly share a state
	expiring int         // entries with an expiry, absent ones included
	hand     int         // the slot last checked for expiry
	large    [][]byte
	spare    []uint32 // unused numbers of large values
}

func newTable(b *Backend, group functions.KeyGroup) *table {
	t := &table{arena: b.arena, undo: &b.undo, group: group}
	t.base = 1
	return t
}

// tag returns the index's 32-bit hash of a state and key.
func (t *table) tag(state uint16, key []byte, hash uint64) uint32 {
	if t.seed != nil {
		hash = maphash.Bytes(*t.seed, key)
	}
	return plainTag(state, hash)
}

// plainTag is tag in a table without a seed.
func plainTag(state uint16, hash uint64) uint32 {
	return uint32(hash>>32)&^stateMask | uint32(state)&stateMask
}

func (t *table) key(p []byte) []byte {
	n := keyLenOf(p)
	if flagsOf(p)&flagKeyRef != 0 {
		p = t.at(keyRefOf(p))
	}
	return p[entryBytes : entryBytes+n : entryBytes+n]
}

// find returns an entry's slot and reference, even if it is absent. ref is 0 if there is none.
func (t *table) find(e *statestore.Entry, tag uint32) (at int, ref uint32) {
	if len(t.slots) == 0 {
		return 0, 0
	}
	mask := t.mask()
	for at = t.home(tag); ; at = (at + 1) & mask {
		slot := t.slots[at]
		if slot == 0 {
			return at, 0
		}
		if uint32(slot>>32) != tag {
			continue
		}
		if t.holds(t.at(uint32(slot)), e) {
			return at, uint32(slot)
		}
	}
}

// approach prefetches for find, so that the CPU waits twice instead of 4 times: first the slot, the
// pointers to the largest chunks and the delta's end, then the entry with a short value. It saves
// 5% per record in BenchmarkKinds of runtime/taskmanager with a million entries.
func (t *table) approach(tag uint32, keyBytes int) {
	if len(t.slots) == 0 {
		return
	}
	var cold [2 + lateChunks/2]*byte
	cold[0], cold[1] = (*byte)(unsafe.Pointer(&t.slots[t.home(tag)])), t.recordAt(t.written+aheadBytes)
	late, n := t.chunks[max(len(t.chunks)-lateChunks, 0):], 2
	for i := 0; i < len(late); i += 2 { // two slice headers fit in a cache line
		cold[n] = (*byte)(unsafe.Pointer(&late[i]))
		n++
	}
	prefetch.All(cold[:n])
	if ref := t.first(tag); ref != 0 {
		p := t.at(ref)
		prefetch.All([]*byte{&p[0], shortEnd(p, keyBytes)})
	}
}

// holds reports whether p has e's state and key.
func (t *table) holds(p []byte, e *statestore.Entry) bool {
	return stateOf(p) == e.State && string(t.key(p)) == string(e.Key)
}

// read fills e from p, unless p is absent or expired at now. The value aliases p.
func (t *table) read(p []byte, now int64, e *statestore.Entry) {
	flags := flagsOf(p)
	if flags&flagAbsent != 0 {
		return
	}
	if flags&flagExpires != 0 {
		if expires := expiresOf(p); expires > now {
			e.Present, e.Expires, e.Value = true, expires, t.value(p)
		}
		return
	}
	e.Present, e.Value = true, t.value(p)
}

func (t *table) value(p []byte) []byte {
	v := inline(p)
	if flagsOf(p)&flagLarge != 0 {
		return t.large[binary.LittleEndian.Uint32(v)]
	}
	return v
}

// put writes a present entry and returns its stored form.
func (t *table) put(e *statestore.Entry) ([]byte, error) {
	at, ref := t.find(e, t.tag(e.State, e.Key, e.Hash))
	if ref == 0 {
		return t.insert(e)
	}
	if p := t.at(ref); t.overwrite(p, e) {
		return p, nil
	}
	return t.update(at, ref, e)
}

// keep adds an entry to the counts, or subtracts it. It ignores absent entries.
func (t *table) keep(flags, state uint16, keyBytes, valueBytes, sign int) {
	if flags&flagAbsent != 0 {
		return
	}
	t.live += sign
	kept := t.keptOf(state)
	kept.Keys += int64(sign)
	kept.Bytes += int64(sign * (keyBytes + valueBytes))
}

// keptState counts a table's entries of one state. States are few, and their IDs are sparse.
type keptState struct {
	state uint16
	statestore.Kept
}

func (t *table) keptOf(state uint16) *statestore.Kept {
	if t.lastKept >= len(t.kept) || t.kept[t.lastKept].state != state {
		t.lastKept = slices.IndexFunc(t.kept, func(k keptState) bool { return k.state == state })
		if t.lastKept < 0 {
			t.lastKept = len(t.kept)
			t.kept = append(t.kept, keptState{state: state})
		}
	}
	return &t.kept[t.lastKept].Kept
}

// overwrite replaces an inline value and its expiry in place, if the layout is unchanged.
func (t *table) overwrite(p []byte, e *statestore.Entry) bool {
	flags := flagsOf(p)
	if flags&(flagLarge|flagAbsent) != 0 || (flags&flagExpires != 0) != (e.Expires != 0) || valueLenOf(p) != len(e.Value) {
		return false
	}
	t.remember(e, p)
	at := afterKey(p)
	if e.Expires != 0 {
		binary.LittleEndian.PutUint64(p[at:], uint64(e.Expires))
		at += expiresBytes
	}
	copy(p[at:], e.Value)
	return true
}

// update replaces an entry's value, in place if its size class is unchanged.
func (t *table) update(at int, ref uint32, e *statestore.Entry) ([]byte, error) {
	p := t.at(ref)
	t.remember(e, p)
	before := flagsOf(p)
	t.keep(before, e.State, len(e.Key), len(t.value(p)), -1)
	t.dropLarge(p)
	class, _ := classOf(sizeOf(p))
	flags := before&(flagKeyRef|flagShared) | shape(e)
	size := afterKey(p) + valueBytes(e)
	if after, _ := classOf(size); after != class {
		moved, err := t.slab.take(t.arena, size)
		if err != nil {
			return nil, err
		}
		p = t.at(ref)
		q := t.at(moved)
		copy(q[:afterKey(p)], p)
		if flags&flagShared != 0 {
			t.repoint(t.slots[at], ref, moved)
		}
		t.slots[at] = slotOf(uint32(t.slots[at]>>32), moved)
		t.slab.put(ref, sizeOf(p))
		p = q
	}
	t.expiring += int(flags&flagExpires) - int(before&flagExpires)
	setFlags(p, flags)
	t.keep(flags, e.State, len(e.Key), len(e.Value), 1)
	return p, t.setValue(p, e)
}

// shape returns the flags for e's value. valueBytes returns the slab size of value and expiry.
func shape(e *statestore.Entry) (flags uint16) {
	if e.Expires != 0 {
		flags |= flagExpires
	}
	if len(e.Value) > maxInlineBytes {
		flags |= flagLarge
	}
	return flags
}

func valueBytes(e *statestore.Entry) int {
	n := len(e.Value)
	if n > maxInlineBytes {
		n = largeIDBytes
	}
	if e.Expires != 0 {
		n += expiresBytes
	}
	return n
}

// setValue writes e's expiry and value to p, which must have e's flags and enough room.
func (t *table) setValue(p []byte, e *statestore.Entry) error {
	at := afterKey(p)
	if e.Expires != 0 {
		binary.LittleEndian.PutUint64(p[at:], uint64(e.Expires))
		at += expiresBytes
	}
	if len(e.Value) <= maxInlineBytes {
		setValueLen(p, len(e.Value))
		copy(p[at:], e.Value)
		return nil
	}
	id, err := t.keepLarge(e.Value)
	if err != nil {
		return err
	}
	setValueLen(p, largeIDBytes)
	binary.LittleEndian.PutUint32(p[at:], id)
	return nil
}

// keepLarge copies a value into a block of its own, and returns its number.
func (t *table) keepLarge(value []byte) (id uint32, err error) {
	block, err := t.arena.take(len(value))
	if err != nil {
		return 0, err
	}
	block = block[:copy(block, value)]
	id = uint32(len(t.large))
	if n := len(t.spare); n > 0 {
		id, t.spare = t.spare[n-1], t.spare[:n-1]
		t.large[id] = block
	} else {
		t.large = append(t.large, block)
	}
	return id, nil
}

// dropLarge frees an entry's large value, which invalidates its value field.
func (t *table) dropLarge(p []byte) {
	if flagsOf(p)&flagLarge == 0 {
		return
	}
	t.freeLarge(binary.LittleEndian.Uint32(inline(p)))
	setFlags(p, flagsOf(p)&^flagLarge)
}

func (t *table) freeLarge(id uint32) {
	t.arena.put(t.large[id])
	t.large[id] = nil
	t.spare = append(t.spare, id)
}

func (t *table) insert(e *statestore.Entry) ([]byte, error) {
	t.remember(e, nil)
	if t.index.full() {
		if err := t.index.resize(t.arena, max(2*t.used, t.used+1)); err != nil {
			return nil, err
		}
	}
	at, tag, owner := t.place(e)
	key := len(e.Key)
	flags := shape(e)
	if owner != 0 {
		key, flags = keyRefBytes, flags|flagKeyRef
	}
	ref, err := t.slab.take(t.arena, entryBytes+key+valueBytes(e))
	if err != nil {
		return nil, err
	}
	p := t.at(ref)
	setMark(p, 0)
	binary.LittleEndian.PutUint16(p[4:], e.State)
	binary.LittleEndian.PutUint16(p[6:], uint16(len(e.Key)))
	setFlags(p, flags)
	if owner != 0 {
		setKeyRef(p, owner)
		shared := t.at(owner)
		setFlags(shared, flagsOf(shared)|flagShared)
	} else {
		copy(p[entryBytes:], e.Key)
	}
	t.slots[at] = slotOf(tag, ref)
	t.used++
	t.keep(flags, e.State, len(e.Key), len(e.Value), 1)
	if e.Expires != 0 {
		t.expiring++
	}
	return p, t.setValue(p, e)
}

// place finds the slot for a new entry and, if the key is long enough to share, the entry of
// another state that owns it. It reseeds the table if the probe is too long.
func (t *table) place(e *statestore.Entry) (at int, tag, owner uint32) {
	tag = t.tag(e.State, e.Key, e.Hash)
	mask := t.mask()
	home := t.home(tag)
	for at = home; t.slots[at] != 0; at = (at + 1) & mask {
		slot := t.slots[at]
		if owner != 0 || uint32(slot>>32)^tag > stateMask || len(e.Key) < minInternBytes {
			continue
		}
		p := t.at(uint32(slot))
		if keyLenOf(p) != len(e.Key) || string(t.key(p)) != string(e.Key) {
			continue
		}
		owner = uint32(slot)
		if flagsOf(p)&flagKeyRef != 0 {
			owner = keyRefOf(p)
		}
	}
	if (at-home)&mask > maxProbe && t.seed == nil {
		t.reseed()
		return t.place(e)
	}
	return at, tag, owner
}
