// Package memory is the default backend of keyed state: every entry in memory, flat and outside the Go heap, and the
// delta of an epoch written as entries change.
//
// It hides the layout: one table per key group, made when the group has its first entry; an index of 8-byte slots, a
// slab of packed entries, the epoch's block, and what its entries were before (index.go, slab.go, delta.go, undo.go), all in
// blocks of one arena that is mapped from the operating system (arena.go; on the Go heap under the race detector). A small
// key of 16 bytes with a value of 8 takes 50 to 60 bytes, all in; timers stand apart, and take less (timers.go).
// Its invariant is that every change since the last Seal has exactly one live record in its group's block, so that sealing
// hands blocks over and touches no entry. The backend owns all memory; sealed blocks are the holder's until released. It is
// not durable, and no cache: what does not fit is ErrFull.
//
// Hashes come from the caller and can be predicted, so keys can be chosen to collide: a table that meets a run of more
// than 1024 slots hashes with a random seed of its own from then on.
package memory

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// DefaultMaxBytes stops a key space that grows without bound before it takes a usual machine with it.
	DefaultMaxBytes = 16 << 30
	// window is how many entries of a batch are looked up together, so that their cache misses overlap: as many as a
	// usual batch has.
	window = 64
	// maxSeen bounds what is kept of a Read for the Write that follows it: a usual batch of a function with four states.
	maxSeen = 4 * window
)

// Config of a backend. The zero value is a task that owns all of the default key groups.
type Config struct {
	From, To functions.KeyGroup // the groups owned, half open; both 0 is [0, functions.DefaultKeyGroups)
	MaxBytes int64              // limit of memory, overhead and deltas included; 0 is DefaultMaxBytes
	Undo     bool               // all that is sealed can be taken back, which makes BenchmarkTurn1M a tenth slower
}

// Backend implements statestore.Backend.
type Backend struct {
	arena  *arena
	from   functions.KeyGroup
	tables []*table    // by group; nil while a group is empty
	dirty  []*table    // with a block for this epoch
	now    int64       // that the last Read has told
	seen   []candidate // of the last Read, and of those of one entry behind it, in their order, for the Write that follows
	views  []byte      // keys and values of timers that were put together since the last Write
	undo   undo

	fired     bool  // timers have gone since shrinkTimers
	reclaimed int64 // when reclaim last looked for what has expired
	next      int   // the table that it looks at next
}

// New returns an empty backend. It takes no memory before the first write.
func New(cfg Config) *Backend {
	if cfg.From == 0 && cfg.To == 0 {
		cfg.To = functions.DefaultKeyGroups
	}
	if cfg.MaxBytes == 0 {
		cfg.MaxBytes = DefaultMaxBytes
	}
	return &Backend{arena: newArena(cfg.MaxBytes), from: cfg.From, tables: make([]*table, cfg.To-cfg.From), undo: newUndo(cfg.Undo)}
}

// table is the table of a group, made if it is missing.
func (b *Backend) table(group functions.KeyGroup) (*table, error) {
	t, err := b.place(group)
	if err != nil {
		return nil, err
	}
	if *t == nil {
		*t = newTable(b, group)
	}
	return *t, nil
}

// place is where the table of a group is, or belongs.
func (b *Backend) place(group functions.KeyGroup) (**table, error) {
	if group < b.from || int(group-b.from) >= len(b.tables) {
		return nil, fmt.Errorf("key group %d is outside this task's range of %d to %d", group, b.from, int(b.from)+len(b.tables)-1)
	}
	return &b.tables[group-b.from], nil
}

// Read looks entries up; see statestore.Backend.
func (b *Backend) Read(now int64, entries []statestore.Entry) error {
	b.now = now
	if len(entries) == 1 && !isTimer(&entries[0]) {
		return b.readOne(&entries[0])
	}
	b.seen = b.seen[:0]
	for len(entries) > 0 {
		n := min(window, len(entries))
		found := b.look(entries[:n])
		for i := 0; ; i++ {
			if i += readPlain(found[i:], now, entries[i:]); i == n {
				break
			}
			e, c := &entries[i], &found[i]
			e.Present, e.Expires, e.Value = false, 0, nil
			t := c.table
			if t == nil {
				if _, err := b.place(e.Group); err != nil {
					return err
				}
				if isTimer(e) {
					b.readTimer(e)
				}
				continue
			}
			if c.entry == nil || !t.holds(c.entry, e) {
				_, ref := t.find(e, t.tag(e.State, e.Key, e.Hash))
				if c.entry = nil; ref == 0 {
					continue
				}
				c.entry, c.frees = t.at(ref), t.frees
			}
			t.read(c.entry, now, e)
		}
		if len(entries[0].Value) > 8 { // look has fetched enough for numbers
			prefetchValues(entries[:n])
		}
		entries = entries[n:]
	}
	return nil
}

// readOne is Read of one entry, as a guest asks for those of maps (BenchmarkKinds): there are no others to wait for together. What it finds
// joins what was seen, since a batch makes many of them ahead of its Write.
func (b *Backend) readOne(e *statestore.Entry) error {
	e.Present, e.Expires, e.Value = false, 0, nil
	place, err := b.place(e.Group)
	if err != nil || *place == nil {
		return err
	}
	t := *place
	if len(b.seen) == maxSeen {
		b.seen = b.seen[:0]
	}
	b.seen = slices.Grow(b.seen, 1)[:len(b.seen)+1]
	c := &b.seen[len(b.seen)-1]
	c.hash, c.group, c.state, c.table, c.entry, c.frees = e.Hash, e.Group, e.State, t, nil, t.frees
	tag := t.tag(e.State, e.Key, e.Hash)
	t.approach(tag, len(e.Key))
	if _, ref := t.find(e, tag); ref != 0 {
		c.entry = t.at(ref)
		t.read(c.entry, b.now, e)
	}
	return nil
}

// Write applies changes; see statestore.Backend. For entries of the last Read, in its order, it takes what that found
// instead of looking again, which is a tenth of BenchmarkTurn1M.
func (b *Backend) Write(entries []statestore.Entry) error {
	if len(b.dirty)+len(entries) == 0 && b.fired {
		if err := b.shrinkTimers(); err != nil {
			return fmt.Errorf("release timer memory: %w", err)
		}
	}
	if len(b.dirty) == 0 && b.now != b.reclaimed {
		if err := b.reclaim(); err != nil {
			return fmt.Errorf("reclaim expired state: %w", err)
		}
	}
	seen := b.seen
	if len(entries) > 1 {
		warmRecords(seen)
	}
	for len(entries) > 0 {
		e := &entries[0]
		for len(seen) > 0 && !seen[0].is(e) {
			seen = seen[1:]
		}
		if len(seen) == 0 {
			b.seen = b.seen[:0]
			seen = b.look(entries[:min(window, len(entries))])
		}
		n := writePlain(seen, entries)
		if n == 0 {
			if err := b.write(e, &seen[0]); err != nil {
				return fmt.Errorf("write state %d of key group %d: %w", e.State, e.Group, err)
			}
			n = 1
		}
		entries, seen = entries[n:], seen[n:]
	}
	b.seen, b.views = b.seen[:0], b.views[:0]
	return nil
}

func (b *Backend) write(e *statestore.Entry, found *candidate) error {
	if len(e.Key) > statestore.MaxKeyBytes || len(e.Value) > statestore.MaxValueBytes {
		return fmt.Errorf("key of %d and value of %d bytes exceed %d and %d", len(e.Key), len(e.Value),
			statestore.MaxKeyBytes, statestore.MaxValueBytes)
	}
	t := found.table
	if t == nil {
		var err error
		if t, err = b.table(e.Group); err != nil {
			return err
		}
	}
	if t.block == nil {
		if err := t.begin(); err != nil {
			return err
		}
		b.dirty = append(b.dirty, t)
	}
	if isTimer(e) {
		b.fired = b.fired || !e.Present
		return t.writeTimer(e)
	}
	if !e.Present {
		return t.delete(e)
	}
	if p := found.entry; p != nil && found.frees == t.frees && t.holds(p, e) && t.overwrite(p, e) {
		if t.amend(p, e) {
			return nil
		}
		return t.record(p, e)
	}
	used := t.used
	p, err := t.put(e)
	if err != nil {
		return err
	}
	if err := t.record(p, e); err != nil {
		return err
	}
	if t.used > used && t.expiring > 0 {
		return t.sweep(b.now, insertSlots)
	}
	return nil
}

// delete makes an entry absent. It leaves the table after the epoch, when its record in the delta is sealed.
func (t *table) delete(e *statestore.Entry) error {
	tag := t.tag(e.State, e.Key, e.Hash)
	_, ref := t.find(e, tag)
	if ref == 0 || flagsOf(t.at(ref))&flagAbsent != 0 {
		return nil
	}
	p := t.at(ref)
	t.remember(e, p)
	t.keep(flagsOf(p), e.State, len(e.Key), len(t.value(p)), -1)
	t.dropLarge(p)
	setFlags(p, flagsOf(p)|flagAbsent)
	t.deleted = append(t.deleted, tag)
	return t.record(p, e)
}

// Seal ends the epoch; see statestore.Backend.
func (b *Backend) Seal() statestore.Sealed {
	if len(b.dirty) == 0 {
		return statestore.Sealed{Release: func() {}}
	}
	blocks := make([]statestore.Block, 0, len(b.dirty))
	taken := make([][]byte, 0, len(b.dirty))
	for _, t := range b.dirty {
		block := t.block
		if t.count == 0 {
			t.block = nil
			b.arena.put(block)
			continue
		}
		taken = append(taken, block)
		blocks = append(blocks, t.seal())
	}
	b.dirty = b.dirty[:0]
	slices.SortFunc(blocks, func(x, y statestore.Block) int { return int(x.Group) - int(y.Group) })
	a, undo := b.arena, b.undo.seal(b.now)
	a.hold()
	sealed := statestore.Sealed{Blocks: blocks, Release: func() {
		for _, block := range taken {
			a.put(block)
		}
		undo.free(a)
		// An error of giving memory back is Close's to report: nobody waits here.
		_ = a.release()
	}}
	if !undo.lost {
		sealed.Undo, sealed.Before = undo.blocks, undo.before
	}
	return sealed
}

// ReadSealed knows what has changed in an epoch that has an undo, which one has when somebody has asked before; see statestore.Backend.
func (b *Backend) ReadSealed(now int64, entries []statestore.Entry) (known bool, err error) {
	if err := b.Read(now, entries); err != nil {
		return false, err
	}
	b.undo.ask(now, len(b.dirty) == 0)
	known = true
	for i := range entries {
		if e := &entries[i]; b.Changed(e) {
			known = known && b.undo.before(e)
			if e.Expires != 0 && e.Expires <= now {
				e.Present, e.Expires, e.Value = false, 0, nil
			}
		}
	}
	return known, nil
}

// Changed says whether the open epoch has a record of an entry; see statestore.Backend.
func (b *Backend) Changed(e *statestore.Entry) bool {
	t := b.tables[e.Group-b.from]
	if t == nil || t.block == nil {
		return false
	}
	if isTimer(e) {
		return t.timerChanged(e.Key)
	}
	_, ref := t.find(e, t.tag(e.State, e.Key, e.Hash))
	return ref != 0 && markOf(t.at(ref)) >= t.base
}

// Each walks a key group; see statestore.Backend.
func (b *Backend) Each(group functions.KeyGroup, now int64, yield func(statestore.Entry) bool) error {
	t, err := b.place(group)
	if err == nil && *t != nil {
		(*t).each(now, yield)
	}
	return err
}

// Stats counts entries that have expired until they are reclaimed.
func (b *Backend) Stats() statestore.Stats {
	s := statestore.Stats{Bytes: b.arena.bytes()}
	for _, t := range b.tables {
		if t != nil {
			s.Keys += int64(t.live)
		}
	}
	for _, t := range b.dirty {
		s.DeltaBytes += int64(t.written)
	}
	return s
}

// Resident returns the bytes of memory that the backend holds, sealed changes included. Any
// goroutine may call it.
func (b *Backend) Resident() int64 { return b.arena.bytes() }

// State counts entries that have expired until they are reclaimed.
func (b *Backend) State(state uint16) (sum statestore.Kept) {
	for _, t := range b.tables {
		if t == nil {
			continue
		}
		for i := range t.kept {
			if t.kept[i].state == state {
				sum.Keys += t.kept[i].Keys
				sum.Bytes += t.kept[i].Bytes
			}
		}
	}
	return sum
}

// Close frees everything but sealed blocks, which go when they are released, and what other backends have adopted. Tables give
// their memory back one by one, because the arenas that it is from may go on.
func (b *Backend) Close() error {
	for _, t := range b.tables {
		if t == nil {
			continue
		}
		for block := range t.blocks {
			b.arena.put(block)
		}
	}
	b.undo.free(b.arena)
	b.tables, b.dirty, b.seen, b.views = nil, nil, nil, nil
	return b.arena.release()
}
