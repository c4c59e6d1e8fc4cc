package memory

import "github.com/weir-run/weir/statestore"

const (
	// insertSlots is how many slots each insert checks for expired entries, if the table has
	// expiry. With 2, a pass ends before the number of entries doubles.
	insertSlots = 2
	// reclaimSlots are checked per elapsed ms: 0.2% of a core, or 10 million entries in minutes.
	reclaimSlots = 64
	// maxReclaimSlots caps one run between epochs, which blocks messages, at 0.3 ms.
	maxReclaimSlots = 16 << 10
	// settleMillis without a change make a backend idle. A busy one would need the memory again.
	settleMillis = 1000
	// shrinkShare is the factor by which an index may be too large before it is rebuilt.
	shrinkShare = 4
)

// reclaim frees some expired entries before an epoch's first change, when no entry has a record in
// the delta. It records nothing, because every reader already treats expired entries as absent.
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
			if t.hand == 0 { // a new pass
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

// sweep moves the hand down and removes expired entries. Entries in the delta stay, so that it has
// one record per key. Entries that shift into a freed slot come from slots already checked.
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

// shrink frees a table's excess memory after a full pass, while it has no delta. It copies the
// entries if they fill less than half, so the pause is bounded by one key group, as for deletes.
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

// settle frees the memory of deleted entries, which otherwise waits for their key group's next write.
// A full quota may never allow that write. No table has a delta.
func (b *Backend) settle() error {
	b.settled = true
	for _, t := range b.tables {
		if t == nil || len(t.deleted) == 0 || t.hand > 0 { // a pass ends with shrink
			continue
		}
		if err := t.shrink(); err != nil {
			return err
		}
	}
	b.arena.trimIfSparse()
	return nil
}

// shrinkTimers frees the memory of removed timers, as no write may follow. No table has a delta.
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
