package memory

import (
	"hash/maphash"
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

// remove frees an entry and its slot. If others share its key, one of them inherits it.
func (t *table) remove(at int) error {
	slot := t.slots[at]
	ref := uint32(slot)
	t.keep(flagsOf(t.at(ref)), stateOf(t.at(ref)), keyLenOf(t.at(ref)), len(t.value(t.at(ref))), -1)
	t.dropLarge(t.at(ref))
	if flagsOf(t.at(ref))&flagShared != 0 {
		if err := t.inherit(uint32(slot>>32), ref); err != nil {
			return err
		}
	}
	p := t.at(ref)
	if flagsOf(p)&flagExpires != 0 {
		t.expiring--
	}
	t.slab.put(ref, sizeOf(p))
	t.index.remove(at)
	return nil
}

// inherit moves a removed entry's key to the first entry that shares it. All are in one probe run.
func (t *table) inherit(tag, ref uint32) error {
	heir := uint32(0)
	mask := t.mask()
	for at := t.home(tag); t.slots[at] != 0; at = (at + 1) & mask {
		p := t.at(uint32(t.slots[at]))
		if flagsOf(p)&flagKeyRef == 0 || keyRefOf(p) != ref {
			continue
		}
		if heir != 0 {
			setKeyRef(p, heir)
			q := t.at(heir)
			setFlags(q, flagsOf(q)|flagShared)
			continue
		}
		key := t.key(p)
		moved, err := t.slab.take(t.arena, sizeOf(p)-keyRefBytes+len(key))
		if err != nil {
			return err
		}
		q := t.at(moved)
		copy(q[:entryBytes], p)
		setFlags(q, flagsOf(p)&^(flagKeyRef|flagShared))
		copy(q[entryBytes:], key)
		copy(q[afterKey(q):], p[afterKey(p):sizeOf(p)])
		t.slab.put(uint32(t.slots[at]), sizeOf(p))
		t.slots[at] = slotOf(uint32(t.slots[at]>>32), moved)
		heir = moved
	}
	return nil
}

// repoint updates the entries that share a key after its owner, in slot, has moved.
func (t *table) repoint(slot uint64, from, to uint32) {
	mask := t.mask()
	for at := t.home(uint32(slot >> 32)); t.slots[at] != 0; at = (at + 1) & mask {
		if p := t.at(uint32(t.slots[at])); flagsOf(p)&flagKeyRef != 0 && keyRefOf(p) == from {
			setKeyRef(p, to)
		}
	}
}

// purge removes the entries deleted in an epoch that is sealed.
func (t *table) purge() error {
	for i, tag := range t.deleted {
		if i%window == 0 {
			t.warm(t.deleted[i:min(i+window, len(t.deleted))])
		}
		mask := t.mask()
		for at := t.home(tag); t.slots[at] != 0; {
			slot := t.slots[at]
			if uint32(slot>>32) == tag && flagsOf(t.at(uint32(slot)))&flagAbsent != 0 {
				if err := t.remove(at); err != nil {
					return err
				}
				continue // another entry may have moved here
			}
			at = (at + 1) & mask
		}
	}
	t.deleted = t.deleted[:0]
	return nil
}

// warm prefetches slots and entries like look. Without it, purge took a seventh of BenchmarkDelayed
// of runtime/taskmanager.
func (t *table) warm(tags []uint32) {
	var cold [window]*byte
	for i, tag := range tags {
		cold[i] = (*byte)(unsafe.Pointer(&t.slots[t.home(tag)]))
	}
	prefetch.All(cold[:len(tags)])
	n := 0
	for _, tag := range tags {
		if ref := t.first(tag); ref != 0 {
			cold[n] = &t.at(ref)[0]
			n++
		}
	}
	prefetch.All(cold[:n])
}

// reseed rehashes all keys with a random seed, as a defense against hash flooding.
func (t *table) reseed() {
	seed := maphash.MakeSeed()
	t.seed = &seed
	slots := append([]uint64(nil), t.slots...)
	clear(t.slots)
	t.used = 0
	t.deleted = t.deleted[:0]
	for _, slot := range slots {
		if slot == 0 {
			continue
		}
		p := t.at(uint32(slot))
		tag := t.tag(stateOf(p), t.key(p), 0)
		t.index.insert(slotOf(tag, uint32(slot)))
		if flagsOf(p)&flagAbsent != 0 {
			t.deleted = append(t.deleted, tag)
		}
	}
}

// compact copies all entries into fresh chunks, when more than half of the slab is free.
func (t *table) compact() error {
	if t.slab.bytes < minCompactBytes || t.freeBytes*2 < t.slab.bytes {
		return nil
	}
	old := t.slab
	t.slab = slab{}
	for at, slot := range t.slots {
		if slot == 0 {
			continue
		}
		p := old.at(uint32(slot))
		size := sizeOf(p)
		ref, err := t.slab.take(t.arena, size)
		if err != nil {
			return err
		}
		copy(t.slab.at(ref)[:size], p)
		setMark(p, ref) // forwarding reference for entries that share its key
		t.slots[at] = slotOf(uint32(slot>>32), ref)
	}
	for _, slot := range t.slots {
		if slot == 0 {
			continue
		}
		if p := t.at(uint32(slot)); flagsOf(p)&flagKeyRef != 0 {
			setKeyRef(p, markOf(old.at(keyRefOf(p))))
		}
	}
	old.drop(t.arena)
	t.frees = old.frees + 1
	return nil
}

func (t *table) each(now int64, yield func(statestore.Entry) bool) {
	for _, slot := range t.slots {
		if slot == 0 {
			continue
		}
		p := t.at(uint32(slot))
		e := statestore.Entry{Group: t.group, State: stateOf(p), Key: t.key(p)}
		if t.read(p, now, &e); !e.Present {
			continue
		}
		e.Hash = functions.Hash(e.Key)
		if !yield(e) {
			return
		}
	}
	if t.timers != nil {
		t.eachTimer(yield)
	}
}
