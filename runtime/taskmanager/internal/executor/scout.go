package executor

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/statestore"
)

const (
	// tripFuel is the minimum cost of a round trip to a remote backend, 25 µs, in units of fuel.
	tripFuel = 100_000
	// scoutingTasks is the number of a job's local tasks up to which scouts are used. A module's
	// instances share the memory of 16, and scouts must not crowd out the real ones.
	scoutingTasks = 8
	// scoutPause is the number of batches without a scout after one failed or cost more than it
	// saved. The pause doubles on each repeat, up to longestPause, and halves on success.
	scoutPause, longestPause = 64, 1 << 14
	// aheadBytes limits the read-ahead of an iteration, estimated from the mean entry size.
	aheadBytes = 256 << 10
)

// scout is a prefetch run: it finds the entries that a batch will read from a remote backend, so
// that one round trip can load them. A second instance of the module runs the batch first and is
// told that uncached entries are absent. Its result, writes, log and failures are all discarded.
type scout struct {
	invoker plan.Invoker // nil until it is first needed
	pays    bool         // scouting was, or would have been, worthwhile for the last batch
	paused  int          // batches left in the current pause
	pause   int          // length of the last pause
}

// callWithMaps calls a guest that may access collections.
func (r *runner) callWithMaps(b *batch.Batch, req request, invoker plan.Invoker) ([]byte, error) {
	found, scouted := r.runScout(b, req)
	r.maps.serve(b, invoker)
	out, err := invoker.Call(req.input, req.now, req.seed)
	if r.maps.remote != nil {
		r.scouts[req.module].record(min(found, r.maps.prefetch.reads)+r.maps.prefetch.trips, scouted, fuelOf(invoker))
	}
	return out, err
}

// record updates the estimate from a batch's remote reads, the scout's fuel and the real call's
// fuel.
func (s *scout) record(entries int, scouted, spent int64) {
	s.pays = int64(entries-1)*tripFuel > max(scouted, spent)
	switch {
	case scouted == 0 || s.paused > 0:
	case s.pays:
		s.pause /= 2
	case scouted > 2*spent: // without a pause, the next unscouted batch would enable it again
		s.backOff()
	}
}

// runScout runs a batch on the module's scout if that is likely to pay off, and loads the entries
// that it missed. It returns their number and the scout's fuel.
func (r *runner) runScout(b *batch.Batch, req request) (found int, spent int64) {
	if _, remote := r.maps.state.Backend.(statestore.Remote); !remote {
		return 0, 0
	}
	if r.scouts == nil {
		r.scouts = make([]scout, len(r.scope.Plan.Modules))
	}
	s := &r.scouts[req.module]
	if s.paused > 0 {
		s.paused--
		return 0, 0
	}
	if !s.pays || !r.mayScout {
		return 0, 0
	}
	if s.invoker == nil {
		fresh, err := r.scope.Plan.Modules[req.module].NewInvoker(func(int, []byte) {})
		if err != nil { // the batch can run without a scout
			s.fail()
			return 0, 0
		}
		s.invoker = fresh
		r.account.Charge(quota.Fuel, fuelOf(fresh))
	}
	r.maps.serve(b, s.invoker)
	r.maps.prefetch.scouting = true
	_, err := s.invoker.Call(req.input, req.now, req.seed)
	r.maps.prefetch.scouting, spent = false, fuelOf(s.invoker)
	r.account.Charge(quota.Fuel, spent)
	if err != nil { // a real failure recurs in the real call
		s.fail()
	}
	found = len(r.maps.prefetch.missed)
	r.maps.fetch()
	return found, spent
}

func (s *scout) fail() {
	s.close()
	s.backOff()
}

func (s *scout) backOff() {
	s.pause = min(max(2*s.pause, scoutPause), longestPause)
	s.paused = s.pause
}

func (s *scout) close() {
	if s.invoker != nil {
		s.invoker.Close()
		s.invoker = nil
	}
}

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
