package disk

import "github.com/weir-run/weir/statestore"

const (
	// reclaimAfter is how long an expired entry stays at least, in ms. Nobody waits for its room, and until then a clock that is
	// put back finds it as it was.
	reclaimAfter = 60_000
	// reclaimWindow is how many entries on disk are looked at together.
	reclaimWindow = 256
	// reclaimRate is how many entries on disk are looked at per ms that has passed: less than 1 % of a core.
	reclaimRate = 8
	// maxReclaim bounds what time that has passed adds at once, since no message runs meanwhile: some ms.
	maxReclaim = 4 * reclaimWindow
	// memoryShare is how many entries in memory are looked at in the time of one on disk.
	memoryShare = 8
	// walkShare is how many entries on disk are looked at in the time that it takes to begin there, so that key groups with few of
	// them are not looked at all the time.
	walkShare = 32
	// reclaimBytes take as long as looking at an entry.
	reclaimBytes = 128
)

// reclaimer removes entries that have expired, upon which nobody comes. It looks at as many as time allows, and at as many as go to disk:
// so those that have expired never outnumber the others for long. A task that has never had any pays nothing.
//
// In memory an entry leaves its key group at once, and its room is free when its chunk is the oldest one, and has no other.
type reclaimer struct {
	last  int64 // when time was last counted
	owed  int   // entries to look at
	group int   // whose turn it is
	chunk int   // of it, to look at next; behind the last one it is the disk's turn
	from  spot  // where on disk
}

func (r *reclaimer) next(groups int) { r.group, r.chunk, r.from = (r.group+1)%groups, 0, spot{} }

// reclaim does what is owed, and at most one round.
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

// reclaimFrom looks at one chunk of a group, or at one window on disk. It says at how many entries, and whether the group is done.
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
		if at := t.index.find(t.tag(p.state(), p.key()), ref); at >= 0 { // else it is in memory, and had its turn, or does not count
			t.torn = t.torn || t.recorded(p)
			t.index.remove(at)
			t.lapse(p)
			t.release(ref, recordBytes(p))
		}
		return nil
	})
	return max(walkShare+seen, len(b.mover.in)/reclaimBytes), false, err
}

// reclaimMemory looks at one chunk. An entry with a record in the epoch's delta stays, so that the delta keeps one record per key.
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
