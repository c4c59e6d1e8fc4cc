package taskmanager

import (
	"bytes"
	"errors"
	"math/bits"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxMapWrites bounds what a batch writes to maps, in bytes: as much as a result may have.
	maxMapWrites = 32 << 20
	// writeRoom is what a write takes of them beside its name and value: a mapWrite and its place in latest.
	writeRoom = 128
	// usualBits make latest twice as long as a batch that writes two entries with each message.
	usualBits = 8
	// keptWrites is the size of all writes above which a batch leaves its memory to no other: that is rare, and may be 200 MB.
	keptWrites = 4 << 20
)

// Maps keeps the map states of a task's functions. A guest calls it while it runs a batch, by the methods of abi.Maps. What it writes waits here, tagged with
// its message, until the result says which messages succeeded.
type Maps struct {
	task    *task
	batch   *invocation
	writes  []mapWrite // group by group
	latest  []int32    // by bucket: the last of writes in it, counted from 1. A Go map takes a tenth of BenchmarkKinds
	shift   uint8      // see bucket
	memory  scratch    // of names and values
	size    int        // of all writes
	settled int        // writes of groups whose results have been looked at
	keys    mapKeys
	reads   []statestore.Entry // by group: the one that it has read last, with a name of its own. Most that are written are that one
	readers uint64             // a bit for each group that has one
	name    []byte
	alive   living             // of the list that was asked for last
	measure []byte             // an aggregate, the length of a list, or where it is
	unknown []statestore.Entry // see resolve
	finals  []statestore.Entry
	existed []bool // before the batch, of finals
	changes keyed.Indexer
	full    bool           // the batch has written as much as it may: of several messages each is run on its own then
	asked   []askedChange  // of broadcast states
	sizes   map[string]int // by state and key: what an entry takes when they are made
	grown   int            // bytes by which they make these larger
	used    uint64         // a bit for each group whose reads have renewed entries, see use

	remote   statestore.Remote  // the task's state, if it is such
	crowded  bool               // it has not kept what lookAhead has read: for this batch that is of no use
	scouting bool               // the guest is a scout
	missed   []statestore.Entry // see miss
	missing  int                // bytes that these may have
	wanted   int                // entries that the guest has asked for
	trips    int                // entries that the guest has waited for, one after the other

	err error // of the state; ends the attempt
}

// mapWrite is the last thing that a message did to an entry.
type mapWrite struct {
	group, message int
	state          uint16 // as in statestore.Entry
	listed         bool   // the list of the map's keys has to tell of it
	present        bool
	known, existed bool  // whether there was such an entry before the batch
	before         int32 // the write before in the same bucket, as in latest
	hash           uint64
	expires        int64 // as in statestore.Entry
	name, value    []byte
}

// mapping is an Invoker whose guest may have maps.
type mapping interface{ ServeMaps(*Maps) }

// Begin forgets what the guest has written: it gets the batch from its beginning.
func (m *Maps) Begin() {
	if m.size > keptWrites {
		m.task.writes = nil // which has views of them
		*m = Maps{task: m.task, batch: m.batch, remote: m.remote, scouting: m.scouting, missed: m.missed, missing: m.missing, err: m.err}
	}
	m.writes, m.memory, m.size, m.settled, m.keys.valid = m.writes[:0], m.memory[:0], 0, 0, false
	m.spread(usualBits)
	m.full, m.asked, m.sizes, m.grown, m.used = false, nil, nil, 0, 0
	m.alive = living{group: -1}
	for ; m.readers != 0; m.readers &= m.readers - 1 {
		m.reads[bits.TrailingZeros64(m.readers)].Value = nil
	}
}

// serve makes the maps of a batch those that its guest finds.
func (m *Maps) serve(t *task, b *invocation, invoker Invoker) {
	m.task, m.batch, m.wanted, m.trips, m.crowded = t, b, 0, 0, false
	m.remote, _ = t.state.Backend.(statestore.Remote)
	m.Begin()
	if guest, ok := invoker.(mapping); ok {
		guest.ServeMaps(m)
	}
}

// find tells which map a guest means.
func (m *Maps) find(group, index int) (s *plan.Collection, ok bool) {
	if group < 0 || group >= m.batch.NumGroups {
		return nil, false
	}
	called := m.task.scope.Plan.Functions[m.batch.Groups[group].Target].Collections
	if index < 0 || index >= len(called) {
		return nil, false
	}
	return &called[index], true
}

// address is the key of a group.
func (m *Maps) address(group int) []byte { return m.batch.Messages[m.batch.Groups[group].First].Key }

func (m *Maps) keyGroup(group int) functions.KeyGroup {
	return functions.GroupOf(m.batch.Groups[group].Hash, m.task.scope.Groups)
}

// bucket is the place in latest for a hash. The factor is not known to who chooses the keys of records.
func (m *Maps) bucket(hash uint64) *int32 {
	return &m.latest[hash*(m.task.worker.seed*2+0x9e3779b97f4a7c15)>>(m.shift&63)]
}

// spread puts all writes into as many buckets as so many bits count.
func (m *Maps) spread(bits uint8) {
	m.latest, m.shift = slices.Grow(m.latest[:0], 1<<bits)[:1<<bits], 64-bits
	clear(m.latest)
	for i := range m.writes {
		last := m.bucket(m.writes[i].hash)
		m.writes[i].before, *last = *last, int32(i+1)
	}
}

// written is the last write of an entry; nil when there is none.
func (m *Maps) written(state uint16, hash uint64, name []byte) *mapWrite {
	for at := *m.bucket(hash); at > 0; at = m.writes[at-1].before {
		if w := &m.writes[at-1]; w.hash == hash && w.state == state && bytes.Equal(w.name, name) {
			return w
		}
	}
	return nil
}

// get is the value of an entry as the running message sees it: a view.
func (m *Maps) get(group int, state uint16, key []byte) (value []byte, present bool) {
	m.name = functions.AppendMapEntry(m.name[:0], m.task.state.Home(m.address(group), state), key)
	return m.look(group, state|functions.MapEntries, functions.Hash(m.name), m.name)
}

// look is get by the whole name.
func (m *Maps) look(group int, state uint16, hash uint64, name []byte) (value []byte, present bool) {
	if w := m.written(state, hash, name); w != nil {
		return w.value, w.present
	}
	return m.read(group, state, hash, name)
}

// read looks into the state.
func (m *Maps) read(group int, state uint16, hash uint64, name []byte) (value []byte, present bool) {
	for len(m.reads) <= group {
		m.reads = append(m.reads, statestore.Entry{})
	}
	e := &m.reads[group]
	e.Group, e.State, e.Hash, e.Key = m.keyGroup(group), state, hash, append(e.Key[:0], name...)
	m.readers |= 1 << group
	if m.remote != nil && !m.awaits(e) || !m.readAll(m.reads[group:group+1]) {
		e.Value, e.Present, e.Expires = nil, false, 0
	}
	return e.Value, e.Present
}

// lastRead is the entry that a group has read last in this batch, if it is of that state.
func (m *Maps) lastRead(group int, state uint16) *statestore.Entry {
	if m.readers&(1<<group) == 0 || m.reads[group].State != state {
		return nil
	}
	return &m.reads[group]
}

// readAll is false when the state has failed.
func (m *Maps) readAll(entries []statestore.Entry) bool {
	err := m.task.state.Read(m.task.scope.Now, entries)
	if err != nil {
		m.err = errors.Join(m.err, err)
	}
	return err == nil
}

// MapGet reads an entry; see abi.Maps, as for the others.
func (m *Maps) MapGet(group, index int, key, out []byte) int {
	s, ok := m.find(group, index)
	if !ok {
		return abi.MapUnknown
	}
	if len(key) > functions.MaxMapKey {
		return abi.MapKey
	}
	var value []byte
	present := false
	switch {
	case s.List:
		value, present = m.getListed(group, s, key)
	case s.Aggregate != "":
		value, present = m.look(group, s.State, m.batch.Groups[group].Hash, m.address(group))
	default:
		if value, present = m.get(group, s.State, key); present && s.AfterUse {
			if refused := m.use(group, index, s, key); refused != 0 {
				return refused
			}
		}
	}
	if !present {
		return abi.MapAbsent
	}
	if len(value) <= len(out) {
		copy(out, value)
	}
	return len(value)
}

// MapSet writes an entry.
func (m *Maps) MapSet(group, message, index int, key, value []byte) int {
	return m.write(group, message, index, key, value, true)
}

// MapDelete deletes an entry.
func (m *Maps) MapDelete(group, message, index int, key []byte) int {
	return m.write(group, message, index, key, nil, false)
}

func (m *Maps) write(group, message, index int, key, value []byte, present bool) int {
	s, ok := m.find(group, index)
	if !ok || message < 0 || message >= int(m.batch.Groups[group].Count) || len(m.writes) > 0 && group < m.writes[len(m.writes)-1].group {
		return abi.MapUnknown
	}
	if len(key) > functions.MaxMapKey {
		return abi.MapKey
	}
	if s.List {
		return m.writeList(group, message, s, key, value, present)
	}
	if s.Aggregate != "" {
		return m.give(group, message, s, value, present)
	}
	if m.task.scope.Plan.Shared(s.State) {
		return m.ask(group, message, s.State, key, value, present)
	}
	var w mapWrite // field by field, as in batch.add
	w.group, w.message, w.state, w.listed = group, message, s.State|functions.MapEntries, true
	w.present, w.expires, w.value = present, s.Expiry(m.task.scope.Now), value
	w.name, w.hash = m.nameOf(group, w.state, key)
	return m.put(&w)
}

// nameOf is the name of an entry of a group's own map, as a view, with its hash.
func (m *Maps) nameOf(group int, state uint16, key []byte) (name []byte, hash uint64) {
	if e := m.lastRead(group, state); e != nil {
		if _, read, _ := functions.SplitMapEntry(e.Key); bytes.Equal(read, key) {
			return e.Key, e.Hash
		}
	}
	m.name = functions.AppendMapEntry(m.name[:0], m.address(group), key)
	return m.name, functions.Hash(m.name)
}

// put copies a write behind the others.
func (m *Maps) put(w *mapWrite) int {
	if !w.present {
		w.expires = 0
	}
	last, size := m.written(w.state, w.hash, w.name), len(w.value)
	again := last != nil && last.message == w.message
	if !again {
		size += len(w.name) + writeRoom
	}
	switch {
	case len(w.value) > statestore.MaxValueBytes:
		return abi.MapValue
	case m.size+size > maxMapWrites:
		return m.overflow()
	default:
		m.size += size
	}
	if again {
		last.value, last.present, last.expires = m.memory.keep(w.value), w.present, w.expires
		m.keys.add(last)
		return 0
	}
	if e := m.lastRead(w.group, w.state); e != nil && e.Hash == w.hash && bytes.Equal(e.Key, w.name) {
		w.known, w.existed = true, e.Present
	}
	bucket := m.bucket(w.hash)
	to := extend(&m.writes) // field by field, as in batch.add
	to.group, to.message, to.state, to.listed, to.present, to.known, to.existed = w.group, w.message, w.state, w.listed, w.present, w.known, w.existed
	to.before, to.hash, to.expires, to.name, to.value = *bucket, w.hash, w.expires, m.memory.keep(w.name), m.memory.keep(w.value)
	*bucket = int32(len(m.writes))
	if 2*len(m.writes) > len(m.latest) {
		m.spread(64 - m.shift + 2)
	}
	m.keys.add(to)
	return 0
}

// overflow refuses a write for which only the batch has no room.
func (m *Maps) overflow() int {
	m.full = true
	return abi.MapFull
}

// resolve finds out which of the entries that were written are new, ahead of settle: together, so that the backend waits for them once.
func (m *Maps) resolve() {
	for writes := m.writes; len(writes) > 0; {
		some := writes[:min(len(writes), keyed.ScanEntries)]
		m.unknown, writes = m.unknown[:0], writes[len(some):]
		for i := range some {
			if w := &some[i]; w.listed && !w.known {
				m.fill(extend(&m.unknown), w)
			}
		}
		if len(m.unknown) == 0 || !m.readAll(m.unknown) {
			continue
		}
		found := m.unknown
		for i := range some {
			if w := &some[i]; w.listed && !w.known {
				w.existed, found[0].Value, found = found[0].Present, nil, found[1:]
			}
		}
	}
	if m.remote != nil {
		m.fetchIndexes()
	}
}

// settle has the first done messages of a group write their maps. An error is the group's: nothing of it is written.
func (m *Maps) settle(group, done int) error {
	from := m.settled
	for m.settled < len(m.writes) && m.writes[m.settled].group <= group {
		m.settled++
	}
	if m.used&(1<<group) != 0 && done > 0 && done < int(m.batch.Groups[group].Count) {
		return errRenewal
	}
	m.finals, m.existed = m.finals[:0], m.existed[:0]
	before := len(m.task.writes)
	for i := from; i < m.settled; i++ {
		w := &m.writes[i]
		if w.group != group || w.message >= done || !m.last(i, done) {
			continue
		}
		if !w.listed || w.present && w.existed && w.expires == 0 { // no list of keys changes
			m.fill(extend(&m.task.writes), w)
			continue
		}
		m.fill(extend(&m.finals), w)
		m.existed = append(m.existed, w.existed)
	}
	if len(m.finals) == 0 {
		return nil
	}
	writes, err := m.changes.Update(m.task.state, m.address(group), m.finals, m.existed, (*[]byte)(&m.memory))
	if err != nil && !errors.Is(err, keyed.ErrIndexFull) {
		m.err = err
	}
	if err != nil {
		m.task.writes = m.task.writes[:before]
		return err
	}
	m.task.writes = append(m.task.writes, writes...)
	return nil
}

// last tells that no message that counts has written the entry behind a write.
func (m *Maps) last(write, done int) bool {
	w := &m.writes[write]
	for at := *m.bucket(w.hash); int(at-1) > write; at = m.writes[at-1].before {
		if later := &m.writes[at-1]; later.message < done && later.state == w.state && bytes.Equal(later.name, w.name) {
			return false
		}
	}
	return true
}

// fill makes e the entry that a write asks for.
func (m *Maps) fill(e *statestore.Entry, w *mapWrite) {
	e.Group, e.State, e.Hash, e.Key = m.keyGroup(w.group), w.state, w.hash, w.name
	e.Value, e.Present, e.Expires = w.value, w.present, w.expires
}
