package memory

import "github.com/weir-run/weir/statestore"

const (
	// insertSlots is how many slots an insert looks at for expired entries, in tables that have any which expire: two, so that
	// the hand comes round before as many entries as the table holds are added.
	insertSlots = 2
	// reclaimSlots is how many slots a backend looks at per ms that has passed: 0.2 % of a core, and ten million entries in some minutes.
	reclaimSlots = 64
	// maxReclaimSlots bounds that at once, between two epochs, since no message runs meanwhile: 0.3 ms.
	maxReclaimSlots = 16 << 10
	// shrinkShare is how much larger an index may be than its entries need before it is made anew.
	shrinkShare = 4
)

// reclaim gives back the memory of entries that have expired, a part of them ahead of the first change of each epoch: then no entry has a
// record in the epoch's delta, and nothing is to be recorded, since what has expired is absent for everybody already.
func (b *Backend) reclaim() error {
	if b.now < b.reclaimed-statestore.LookBack { // the clock was ahead
		b.reclaimed = b.now
	}
	if b.now <= b.reclaimed {
		return nil
	}
	budget := int(min(reclaimSlots*(b.now-b.reclaimed), maxReclaimSlots))
	b.reclaimed = b.now
	for range b.tables {
		t := b.tables[b.next]
		if t != nil && (t.expiring > 0 || t.hand > 0) {
			if t.hand == 0 { // a round begins
				t.hand = len(t.slots)
			}
			slots := min(budget, t.hand)
			if err := t.sweep(b.now, slots); err != nil {
				return err
			}
			if budget -= slots; t.hand > 0 {
				return nil
			}
			if err := t.shrink(); err != nil {
				return err
			}
		}
		b.next = (b.next + 1) % len(b.tables)
	}
	return nil
}

// sweep moves the hand down by some slots and removes what has expired. An entry with a record in the epoch's delta stays,
// so that the delta keeps one record per key. What moves up into a slot that becomes free comes from where the hand has been.
func (t *table) sweep(now int64, slots int) error {
	for range slots {
		if t.hand == 0 {
			t.hand = len(t.slots)
		}
		t.hand--
		slot := t.slots[t.hand]
		if slot == 0 {
			continue
		}
		p := t.at(uint32(slot))
		if expires := expiresOf(p); expires == 0 || expires > now || markOf(p) >= t.base || flagsOf(p)&flagAbsent != 0 {
			continue
		}
		if err := t.remove(t.hand); err != nil {
			return err
		}
	}
	return nil
}

// shrink gives back what a table has too much, behind a look at all of it. There is no delta. What stays is copied when that is less
// than half, so a pause is bounded by the key group, as it is when others are deleted.
func (t *table) shrink() error {
	if err := t.purge(); err != nil {
		return err
	}
	if t.used == 0 {
		t.arena.put(t.memory)
		t.slab.drop(t.arena)
		t.index, t.slab = index{}, slab{frees: t.frees + 1}
		return nil
	}
	if err := t.compact(); err != nil {
		return err
	}
	if len(t.slots) > minSlots && shrinkShare*(t.used+1)*loadDen < len(t.slots)*loadNum {
		return t.index.resize(t.arena, 2*t.used)
	}
	return nil
}

// shrinkTimers gives back what timers that have gone have left, since no write may come that would. There is no delta.
func (b *Backend) shrinkTimers() error {
	b.fired = false
	for _, t := range b.tables {
		if t == nil || t.timers == nil {
			continue
		}
		x := t.timers
		if x.deleted = (deletions{}); x.used == 0 {
			t.arena.put(x.memory)
			x.drop(t.arena)
			t.timers = nil
		} else if err := x.compact(t.arena, idleParts); err != nil {
			return err
		}
	}
	return nil
}
