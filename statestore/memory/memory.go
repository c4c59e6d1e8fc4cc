// Package memory is the default backend for keyed state. It packs all entries in memory outside the
// Go heap, and builds each epoch's delta as they change.
//
// It hides the layout. A key group gets a table with its first entry: an index of 8-byte slots, a
// slab of entries, the epoch's block, and previous values (index.go, slab.go, delta.go, undo.go).
// All are allocated from one mapped arena (arena.go). A 16-byte key with an 8-byte value takes 50
// to 60 bytes in total. Timers are stored separately, and take less (timers.go).
//
// Invariant: every entry changed since the last Seal has exactly one live record in its group's
// block, so sealing touches no entry. The backend owns all memory, except sealed blocks until they
// are released. It is not durable and never evicts: if state does not fit, it returns ErrFull.
//
// The caller's hashes are predictable, so keys can be chosen to collide. A table that probes more
// than 1024 slots switches to its own random seed.
package memory

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// DefaultMaxBytes stops unbounded state before it exhausts a typical machine.
	DefaultMaxBytes = 16 << 30
	// window is how many lookups overlap their cache misses. It is the size of a typical batch.
	window = 64
	// maxSeen limits the lookups cached for the next Write. It fits a typical batch with 4 states.
	maxSeen = 4 * window
)

// Config configures a backend. The zero value owns all of the default key groups.
type Config struct {
	From, To functions.KeyGroup // the groups owned, half open; both 0 is [0, functions.DefaultKeyGroups)
	MaxBytes int64              // limit of memory, overhead and deltas included; 0 is DefaultMaxBytes
	Undo     bool               // every Seal provides Undo; slows BenchmarkTurn1M by 10%
}

// Backend implements statestore.Backend.
type Backend struct {
	arena  *arena
	from   functions.KeyGroup
	tables []*table    // by group; nil while a group is empty
	dirty  []*table    // with a block for this epoch
	now    int64       // the time passed to the last Read
	seen   []candidate // lookups of the last Read and later single reads, in order, for the next Write
	views  []byte      // timer keys and values decoded since the last Write
	undo   undo

	fired     bool  // timers were removed since the last shrinkTimers
	settled   bool  // settle has run since the last change
	written   int64 // when that change was made
	reclaimed int64 // when reclaim last ran
	trimmed   int64 // when the arena was last trimmed
	next      int   // the table that reclaim checks next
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

// table returns a group's table, and creates it if needed.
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

// place returns the element of b.tables for a group.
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

// readOne reads a single entry, as guests do for maps (BenchmarkKinds), with no lookups to overlap.
// It appends to b.seen, because a batch makes many such reads before its Write.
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

// Write applies changes; see statestore.Backend. It reuses the lookups of the last Read for entries
// in the same order, which saves 10% of BenchmarkTurn1M.
func (b *Backend) Write(entries []statestore.Entry) error {
	if len(b.dirty)+len(entries) == 0 && b.fired {
		if err := b.shrinkTimers(); err != nil {
			return fmt.Errorf("release timer memory: %w", err)
		}
	}
	if len(entries) > 0 {
		b.written, b.settled = b.now, false
	} else if len(b.dirty) == 0 && !b.settled && b.now-b.written >= settleMillis {
		if err := b.settle(); err != nil {
			return fmt.Errorf("release the memory of deleted entries: %w", err)
		}
	}
	if len(b.dirty) == 0 && b.now != b.reclaimed {
		if err := b.reclaim(); err != nil {
			return fmt.Errorf("reclaim expired state: %w", err)
		}
	}
	if len(entries) == 0 && b.now-b.trimmed >= trimMillis && b.Crowds() {
		b.trimmed = b.now
		b.arena.trim()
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

// delete marks an entry as absent. It leaves the table after its delta record is sealed.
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
		// The caller cannot handle an unmap error. Close reports it.
		_ = a.release()
	}}
	if !undo.lost {
		sealed.Undo, sealed.Before = undo.blocks, undo.before
	}
	return sealed
}

// ReadSealed knows changed entries only if the epoch has an undo log, which a call turns on for
// later epochs; see statestore.Backend.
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

// Changed reports whether the open epoch has a record of an entry; see statestore.Backend.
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

// Stats includes expired entries until they are reclaimed.
func (b *Backend) Stats() statestore.Stats {
	s := statestore.Stats{Bytes: b.arena.used()}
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

// State includes expired entries until they are reclaimed.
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

// Close frees everything except unreleased sealed blocks and key groups that others have adopted.
// It frees each block separately, because its arena may outlive the backend.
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
