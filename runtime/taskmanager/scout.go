package taskmanager

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/statestore"
)

const (
	// tripFuel is what a round trip to a remote backend takes at the least, in units of fuel: 25 us.
	tripFuel = 100_000
	// scoutingTasks is how many tasks of a job a TaskManager may have for them to have scouts. All instances of a module have the memory of 16 there,
	// and none that runs messages is to go without for the sake of a scout.
	scoutingTasks = 8
	// scoutPause is how many batches run without a scout after one has failed, or cost more than it has spared. It doubles with each such, up to longestPause, and
	// halves with others: a scout may run for as long as a call may.
	scoutPause, longestPause = 64, 1 << 14
	// aheadBytes bounds what a walk reads ahead, going by the mean size of entries: it may end with the first.
	aheadBytes = 256 << 10
)

// scout finds out which entries a batch will ask a remote backend for, so that one round trip brings them. It is a second instance of a module, which
// runs the batch first and is told that whatever is not at hand is absent. That is not true, so nothing of it counts: not its result, its writes,
// its log or its failure, nor what it keeps in its memory. The instance that runs the batch for good reads as it would without.
type scout struct {
	invoker Invoker // nil until it is first needed
	pays    bool    // for the last batch it would have, or it has
	paused  int     // batches
	pause   int     // the last one
}

// callWithMaps is the guest call of a batch in a job that has maps.
func (t *task) callWithMaps(module int, b *invocation, invoker Invoker) ([]byte, error) {
	found, scouted := t.scoutFor(module, b)
	t.maps.serve(t, b, invoker)
	out, err := invoker.Call(b.encoder.Bytes(), t.scope.Now, t.seed())
	if t.maps.remote != nil {
		t.scouts[module].judge(min(found, t.maps.wanted)+t.maps.trips, scouted, fuelOf(invoker))
	}
	return out, err
}

// judge takes notice of a batch: how many entries it has needed from afar, and the fuel of the scout, if it had one, and of the batch.
func (s *scout) judge(entries int, scouted, spent int64) {
	s.pays = int64(entries-1)*tripFuel > max(scouted, spent)
	switch {
	case scouted == 0 || s.paused > 0:
	case s.pays:
		s.pause /= 2
	case scouted > 2*spent: // the next batch would say that it pays
		s.rest()
	}
}

// scoutFor runs a batch on the scout of its module, if that is likely to pay, and reads what it has missed. found is how many entries these were, and spent its fuel.
func (t *task) scoutFor(module int, b *invocation) (found int, spent int64) {
	if _, remote := t.state.Backend.(statestore.Remote); !remote {
		return 0, 0
	}
	if t.scouts == nil {
		t.scouts = make([]scout, len(t.scope.Plan.Modules))
	}
	s := &t.scouts[module]
	if s.paused > 0 {
		s.paused--
		return 0, 0
	}
	if !s.pays || len(t.worker.local) > scoutingTasks {
		return 0, 0
	}
	if s.invoker == nil {
		fresh, err := t.scope.Plan.Modules[module].NewInvoker(func(int, []byte) {})
		if err != nil { // the batch needs none
			s.fail()
			return 0, 0
		}
		s.invoker = fresh
		t.account.Charge(quota.Fuel, fuelOf(fresh))
	}
	t.maps.serve(t, b, s.invoker)
	t.maps.scouting = true
	_, err := s.invoker.Call(b.encoder.Bytes(), t.scope.Now, t.seed())
	t.maps.scouting, spent = false, fuelOf(s.invoker)
	t.account.Charge(quota.Fuel, spent)
	if err != nil { // if it is not for what the scout was told, the batch fails as well
		s.fail()
	}
	found = len(t.maps.missed)
	t.maps.fetch()
	return found, spent
}

func (s *scout) fail() {
	s.close()
	s.rest()
}

func (s *scout) rest() {
	s.pause = min(max(2*s.pause, scoutPause), longestPause)
	s.paused = s.pause
}

func (s *scout) close() {
	if s.invoker != nil {
		s.invoker.Close()
		s.invoker = nil
	}
}

// closeInstances closes those that run messages, and the scouts.
func (t *task) closeInstances() {
	closeAll(t.invokers)
	for i := range t.scouts {
		t.scouts[i].close()
	}
	t.scouts = nil
}

func fuelOf(invoker Invoker) int64 {
	if guest, ok := invoker.(metered); ok {
		return guest.Fuel()
	}
	return 0
}

// awaits tells whether the guest gets an entry of a remote backend as it is: a scout waits for none.
func (m *Maps) awaits(e *statestore.Entry) bool {
	if m.scouting {
		return !m.miss(e)
	}
	if m.wanted++; !m.remote.Cached(e) {
		m.trips++
	}
	return true
}

// miss notes an entry for fetch, unless it is at hand. The backend is remote.
func (m *Maps) miss(e *statestore.Entry) (missing bool) {
	if m.remote.Cached(e) {
		return false
	}
	again := func(noted statestore.Entry) bool { return noted.Hash == e.Hash && noted.State == e.State }
	size := len(e.Key) + m.remote.Largest(e.State)
	if len(m.missed) < keyed.ScanEntries && m.missing+size <= keyed.MaxPrefetchBytes && !slices.ContainsFunc(m.missed[max(len(m.missed)-batch.MaxMessages, 0):], again) {
		m.missing += size
		m.missed = append(m.missed, statestore.Entry{Group: e.Group, State: e.State, Hash: e.Hash, Key: slices.Clone(e.Key)})
	}
	return true
}

// fetch has the backend bring what was missed.
func (m *Maps) fetch() {
	if len(m.missed) > 0 {
		m.readAll(m.missed)
	}
	clear(m.missed)
	m.missed, m.missing = m.missed[:0], 0
}

// lookAhead has a remote backend bring the next entries of a walk together, when the first of them is not at hand. key gives those that are left, by their
// place. False ends the walk of a scout, which would pass all that there are for absent. What it takes is added to work.
func (m *Maps) lookAhead(group int, state uint16, left int, key func(int) []byte, work *int64) bool {
	address := m.task.state.Home(m.address(group), state)
	var e statestore.Entry
	lacks := func(i int) bool {
		m.name = functions.AppendMapEntry(m.name[:0], address, key(i))
		e = statestore.Entry{Group: m.keyGroup(group), State: state | functions.MapEntries, Hash: functions.Hash(m.name), Key: m.name}
		return m.written(e.State, e.Hash, e.Key) == nil && !m.remote.Cached(&e)
	}
	if m.crowded || !lacks(0) {
		return true
	}
	kept := m.task.state.State(e.State)
	for i := range min(left, batch.MaxMessages, 1+int(aheadBytes*kept.Keys/max(kept.Bytes, 1))) {
		if *work += listedWrite; lacks(i) {
			m.miss(&e)
		}
	}
	if m.scouting {
		return false
	}
	m.fetch()
	m.crowded = lacks(0)
	return true
}

// fetchIndexes has a remote backend bring the lists of keys together that settle will read.
func (m *Maps) fetchIndexes() {
	for i := range m.writes {
		if w := &m.writes[i]; w.listed && (w.present != w.existed || w.expires != 0) {
			m.miss(&statestore.Entry{Group: m.keyGroup(w.group), State: w.state &^ functions.MapEntries, Hash: m.batch.Groups[w.group].Hash, Key: m.address(w.group)})
		}
	}
	m.fetch()
}
