package disk

import "github.com/weir-run/weir/statestore"

const (
	// reclaimAfter is the minimum time in ms that an expired entry is kept. Its space is not
	// urgent, and a clock that is set back finds it intact.
	reclaimAfter = 60_000
	// reclaimWindow is how many entries on disk are examined together.
	reclaimWindow = 256
	// reclaimRate is the entries on disk examined per elapsed ms. It uses under 1% of a core.
	reclaimRate = 8
	// maxReclaim caps the work that elapsed time adds at once, as it blocks messages for a few ms.
	maxReclaim = 4 * reclaimWindow
	// memoryShare entries in memory cost as much to examine as one on disk.
	memoryShare = 8
	// walkShare is the fixed cost of a disk read, in entries. It keeps key groups with few entries
	// from being scanned constantly.
	walkShare = 32
	// reclaimBytes cost as much to read as one entry costs to examine.
	reclaimBytes = 128
)

// reclaimer removes expired entries that are never accessed. It examines entries in proportion to
// elapsed time, plus one per eviction, so expired entries never outnumber live ones for long. A
// task without expiry pays nothing.
//
// An entry in memory leaves the index at once. Its chunk is freed when it is the oldest and empty.
type reclaimer struct {
	last  int64 // when elapsed time was last credited
	owed  int   // entries to examine
	group int   // the current key group
	chunk int   // its next chunk; after the last one, the scan moves to disk
	from  spot  // the position on disk
}

func (r *reclaimer) next(groups int) { r.group, r.chunk, r.from = (r.group+1)%groups, 0, spot{} }

// reclaim examines the entries owed, in at most one pass over the key groups.
func (b *Backend) reclaim() error {
	r := &b.reclaimer
	if b.now < r.last-statestore.LookBack { // the clock was ahead
		r.last = b.now
	}
	if b.now > r.last {
		r.owed += int(min(reclaimRate*(b.now-r.last), maxReclaim))
		r.last = b.now
	}
	if r.owed < reclaimWindow {
		return nil
	}
	for passed := 0; r.owed > 0; {
		t := b.tables[r.group]
		seen, done, err := 0, true, error(nil)
		if t != nil && t.expiring {
			seen, done, err = b.reclaimFrom(t)
		}
		if err != nil {
			return err
		}
		r.owed -= seen
		if done {
			b.letGo(t)
			r.next(len(b.tables))
			if passed++; passed == len(b.tables) {
				r.owed = 0
			}
		}
	}
	return nil
}

// reclaimFrom examines one chunk or one window on disk. It returns the cost in entries, and whether
// the group is done.
func (b *Backend) reclaimFrom(t *table) (seen int, done bool, err error) {
	if b.reclaimer.chunk < len(t.chunks) {
		return b.reclaimMemory(t), false, nil
	}
	at, ok := t.after(b.reclaimer.from)
	if !ok {
		return 0, true, nil
	}
	b.reclaimer.from, err = b.mover.walk(t, at, func(p packed, ref uint32) error {
		seen++
		if !p.expired(b.now - reclaimAfter) {
			return nil
		}
		if at := t.index.find(t.tag(p.state(), p.key()), ref); at >= 0 { // else dead, or in memory
			t.torn = t.torn || t.recorded(p)
			t.index.remove(at)
			t.lapse(p)
			t.release(ref, recordBytes(p))
		}
		return nil
	})
	return max(walkShare+seen, len(b.mover.in)/reclaimBytes), false, err
}

// reclaimMemory examines one chunk. Entries in the delta stay, so that it has one record per key.
func (b *Backend) reclaimMemory(t *table) (seen int) {
	at, others := b.reclaimer.chunk, false
	for p := range t.chunks[at].entries {
		seen++
		if !p.expired(b.now-reclaimAfter) || t.recorded(p) {
			others = true
			continue
		}
		t.index.remove(t.slotOf(t.tag(p.state(), p.key()), p))
		t.lapse(p)
		t.detach(p)
		p[6] |= flagDead
	}
	if at == 0 && !others {
		t.shift()
	} else {
		b.reclaimer.chunk++
	}
	return 1 + seen/memoryShare
}
