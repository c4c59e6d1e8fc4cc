package memory

import (
	"slices"
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

// candidate is the entry that a state and key seem to have, before the key's bytes were compared.
type candidate struct {
	hash  uint64
	table *table // nil when the group is empty, or another task's, and for a timer
	entry []byte // nil when there is none
	frees uint32 // the table's, when it was found: while they are the same it is an entry
	group functions.KeyGroup
	state uint16
}

func (c *candidate) is(e *statestore.Entry) bool {
	return c.hash == e.Hash && c.group == e.Group && c.state == e.State
}

// probes are the look-ups of a window, between their steps.
type probes struct {
	tables [window]*table
	homes  [window]*uint64 // nil where the index cannot tell by the hash
	tags   [window]uint32
	refs   [window]uint32
	cold   [2 * window]*byte // what the next step reads
}

// look finds the candidates of a window and fetches what is read next: first all slots, then where their chunks are, then all entries,
// each with a short value, so that the processor waits for many at once. BenchmarkUpdate10M pays for it: with one entry after the
// other it takes twice as long. The candidates are valid until the next look.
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

// aim finds tables and homes, and tells whether some entries are timers.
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

// probe finds the references.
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

// reach makes the candidates.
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

// shortEnd is where an entry ends if it has a key of so many bytes and a number, which is not known before it is fetched.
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
