package memory

import (
	"slices"
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

// candidate is the probable entry for a state and key, before the key is compared.
type candidate struct {
	hash  uint64
	table *table // nil for a timer, or if the group is empty or another task's
	entry []byte // nil when there is none
	frees uint32 // table.frees at the lookup; entry is valid while they are equal
	group functions.KeyGroup
	state uint16
}

func (c *candidate) is(e *statestore.Entry) bool {
	return c.hash == e.Hash && c.group == e.Group && c.state == e.State
}

// probes holds the intermediate results of a window's lookups.
type probes struct {
	tables [window]*table
	homes  [window]*uint64 // nil if the index is empty, or has its own seed
	tags   [window]uint32
	refs   [window]uint32
	cold   [2 * window]*byte // addresses to prefetch for the next step
}

// look finds the candidates of a window, which are valid until the next look. It prefetches in
// stages, so that cache misses overlap: slots, chunk pointers, then entries with short values. That
// halves the time of BenchmarkUpdate10M.
func (b *Backend) look(entries []statestore.Entry) []candidate {
	if len(b.seen)+len(entries) > maxSeen {
		b.seen = b.seen[:0]
	}
	from, n := len(b.seen), len(entries)
	b.seen = slices.Grow(b.seen, n)[:from+n]
	var p probes
	timers := p.aim(b, entries)
	prefetch.All(p.cold[:2*n])
	p.probe(n)
	prefetch.All(p.cold[:n])
	p.reach(entries, b.seen[from:])
	prefetch.All(p.cold[:2*n])
	if timers {
		b.warmTimers(entries)
	}
	return b.seen[from:]
}

// aim finds the tables and home slots, and reports whether any entry is a timer.
func (p *probes) aim(b *Backend, entries []statestore.Entry) (timers bool) {
	tables, from := b.tables, b.from
	for i := range entries[:min(len(entries), window)] {
		e := &entries[i]
		at := uint(e.Group) - uint(from)
		if at >= uint(len(tables)) || tables[at] == nil {
			continue
		}
		if isTimer(e) {
			timers = true
			continue
		}
		t := tables[at]
		p.tables[i] = t
		if slots := t.slots; t.seed == nil && len(slots) > 0 {
			tag := plainTag(e.State, e.Hash)
			home, near := &slots[t.home(tag)&(len(slots)-1)], &slots[(t.home(tag)+nearSlots)&(len(slots)-1)]
			p.tags[i], p.homes[i] = tag, home
			p.cold[2*i], p.cold[2*i+1] = (*byte)(unsafe.Pointer(home)), (*byte)(unsafe.Pointer(near))
		}
	}
	return timers
}

func (p *probes) probe(n int) {
	for i, home := range p.homes[:n] {
		if home == nil {
			continue
		}
		ref, t := uint32(*home), p.tables[i]
		if uint32(*home>>32) != p.tags[i] {
			ref = t.first(p.tags[i])
		}
		if p.refs[i] = ref; ref != 0 {
			p.cold[i] = (*byte)(unsafe.Pointer(&t.chunks[ref>>chunkUnitBits]))
		}
	}
}

func (p *probes) reach(entries []statestore.Entry, found []candidate) {
	found = found[:min(len(entries), window)]
	for i := range found {
		e, c, t := &entries[i], &found[i], p.tables[i]
		c.hash, c.group, c.state = e.Hash, e.Group, e.State
		if p.refs[i] == 0 {
			c.table, c.entry = t, nil
			continue
		}
		entry := t.at(p.refs[i])
		p.cold[2*i], p.cold[2*i+1] = &entry[0], shortEnd(entry, len(e.Key))
		c.table, c.entry, c.frees = t, entry, t.frees
	}
}

// shortEnd guesses the address of an entry's last byte, assuming an 8-byte value.
func shortEnd(p []byte, keyBytes int) *byte { return &p[min(entryBytes+keyBytes+7, len(p)-1)] }

// prefetchValues fetches more of a window's values than look, which does not know their sizes. The
// processor's own prefetcher takes over in long values. This saves 2% of the orders workload.
func prefetchValues(entries []statestore.Entry) {
	const cacheLine = 64
	var cold [2 * window]*byte
	for i := range entries {
		if v := entries[i].Value; len(v) > 0 {
			cold[2*i], cold[2*i+1] = &v[min(cacheLine, len(v)-1)], &v[min(2*cacheLine, len(v)-1)]
		}
	}
	prefetch.All(cold[:2*len(entries)])
}
