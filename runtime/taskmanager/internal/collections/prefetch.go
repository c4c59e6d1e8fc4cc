package collections

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/statestore"
)

// aheadBytes limits the read-ahead of an iteration, estimated from the mean entry size.
const aheadBytes = 256 << 10

// Scout calls run, during which uncached entries appear absent. It then loads them in one round
// trip, and returns their number.
func (m *Buffer) Scout(run func()) (found int) {
	m.prefetch.scouting = true
	run()
	m.prefetch.scouting, found = false, len(m.prefetch.missed)
	m.fetch()
	return found
}

// RemoteReads returns the round trips that the last call would have needed without a scout that
// found so many entries.
func (m *Buffer) RemoteReads(found int) int { return min(found, m.prefetch.reads) + m.prefetch.trips }

// mayRead reports whether the guest gets the real value of a remote entry. A scout gets only cached
// ones.
func (m *Maps) mayRead(e *statestore.Entry) bool {
	if m.prefetch.scouting {
		return !m.miss(e)
	}
	if m.prefetch.reads++; !m.remote.Cached(e) {
		m.prefetch.trips++
	}
	return true
}

// miss reports whether a remote entry is uncached, and if so notes it for fetch.
func (m *Maps) miss(e *statestore.Entry) (missing bool) {
	if m.remote.Cached(e) {
		return false
	}
	again := func(noted statestore.Entry) bool { return noted.Hash == e.Hash && noted.State == e.State }
	size := len(e.Key) + m.remote.Largest(e.State)
	if len(m.prefetch.missed) < keyed.ScanEntries && m.prefetch.missedBytes+size <= keyed.MaxPrefetchBytes && !slices.ContainsFunc(m.prefetch.missed[max(len(m.prefetch.missed)-batch.MaxMessages, 0):], again) {
		m.prefetch.missedBytes += size
		m.prefetch.missed = append(m.prefetch.missed, statestore.Entry{Group: e.Group, State: e.State, Hash: e.Hash, Key: slices.Clone(e.Key)})
	}
	return true
}

// fetch loads the missed entries into the backend's cache.
func (m *Maps) fetch() {
	if len(m.prefetch.missed) > 0 {
		m.readAll(m.prefetch.missed)
	}
	clear(m.prefetch.missed)
	m.prefetch.missed, m.prefetch.missedBytes = m.prefetch.missed[:0], 0
}

// lookAhead loads the next entries of an iteration together if the first is uncached, and adds the
// cost to work. key returns the nth remaining key. It returns false to stop a scout, which would
// otherwise skip every entry as absent.
func (m *Maps) lookAhead(group int, state uint16, left int, key func(int) []byte, work *int64) bool {
	address := m.state.Home(m.address(group), state)
	var e statestore.Entry
	lacks := func(i int) bool {
		m.name = functions.AppendMapEntry(m.name[:0], address, key(i))
		e = statestore.Entry{Group: m.keyGroup(group), State: state | functions.MapEntries, Hash: functions.Hash(m.name), Key: m.name}
		return m.written(e.State, e.Hash, e.Key) == nil && !m.remote.Cached(&e)
	}
	if m.prefetch.evicted || !lacks(0) {
		return true
	}
	kept := m.state.State(e.State)
	for i := range min(left, batch.MaxMessages, 1+int(aheadBytes*kept.Keys/max(kept.Bytes, 1))) {
		if *work += listedWrite; lacks(i) {
			m.miss(&e)
		}
	}
	if m.prefetch.scouting {
		return false
	}
	m.fetch()
	m.prefetch.evicted = lacks(0)
	return true
}

// fetchIndexes loads all indexes that stage will read, in one round trip.
func (m *Maps) fetchIndexes() {
	for i := range m.writes {
		if w := &m.writes[i]; w.listed && (w.present != w.existed || w.expires != 0) {
			m.miss(&statestore.Entry{Group: m.keyGroup(w.group), State: w.state &^ functions.MapEntries, Hash: m.batch.Groups[w.group].Hash, Key: m.address(w.group)})
		}
	}
	m.fetch()
}

// prefetchState tracks one call's reads from a remote backend.
type prefetchState struct {
	scouting    bool               // the guest is a scout
	evicted     bool               // the cache did not keep what lookAhead loaded, so it stops for this call
	missed      []statestore.Entry // entries for the next fetch
	missedBytes int                // upper bound on their size
	reads       int                // entries that the guest read
	trips       int                // reads that needed their own round trip
}
