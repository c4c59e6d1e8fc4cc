package taskmanager

import (
	"bytes"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxMapWrites bounds what a batch writes to maps, in bytes: as much as a result may have.
	maxMapWrites = 32 << 20
	// writeRoom is what a write takes of them beside its name and value: a mapWrite and its place in latest.
	writeRoom = 128
	// manyWrites is more than a usual batch has.
	manyWrites = 8 * batchMessages
	// keptWrites is the size of all writes above which a batch leaves its memory to no other: that is rare, and may be 200 MB.
	keptWrites = 4 << 20
)

// Maps keeps the map states of a task's functions. A guest calls it while it runs a batch, by the methods of abi.Maps. What it writes waits here, tagged with
// its message, until the result says which messages succeeded.
type Maps struct {
	task    *task
	batch   *batch
	writes  []mapWrite       // group by group
	latest  map[uint64]int32 // by hash: the last of writes with it, counted from 1
	memory  []byte           // of names and values; what was cut from it before it grew stays as it is
	size    int              // of all writes
	settled int              // writes of groups whose results have been looked at
	keys    mapKeys
	entry   [1]statestore.Entry // that was read last, under the name looked
	looked  []byte
	name    []byte
	alive   living // of the list that was asked for last
	measure []byte // an aggregate, the length of a list, or where it is
	finals  []statestore.Entry
	existed []bool // before the batch, of finals
	changes mapChanges
	full    bool           // the batch has written as much as it may: of several messages each is run on its own then
	asked   []askedChange  // of broadcast states
	sizes   map[string]int // by state and key: what an entry takes when they are made
	grown   int            // bytes by which they make these larger
	used    uint64         // a bit for each group whose reads have renewed entries, see use
	err     error          // of the state; ends the attempt
}

// mapWrite is the last thing that a message did to an entry.
type mapWrite struct {
	group, message int
	state          uint16 // as in statestore.Entry
	listed         bool   // the list of the map's keys has to tell of it
	present        bool
	known, existed bool  // whether there was such an entry before the batch
	before         int32 // the write before with the same hash, as in latest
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
		*m = Maps{task: m.task, batch: m.batch, err: m.err}
	}
	if m.latest == nil || len(m.writes) > manyWrites { // clearing it would take as long from then on
		m.latest = map[uint64]int32{}
	}
	clear(m.latest)
	m.writes, m.memory, m.size, m.settled, m.keys.valid = m.writes[:0], m.memory[:0], 0, 0, false
	m.full, m.asked, m.sizes, m.grown, m.used = false, nil, nil, 0, 0
	m.entry[0], m.alive = statestore.Entry{}, living{group: -1}
}

// serve makes the maps of a batch those that its guest finds.
func (m *Maps) serve(t *task, b *batch, invoker Invoker) {
	m.task, m.batch = t, b
	m.Begin()
	if guest, ok := invoker.(mapping); ok {
		guest.ServeMaps(m)
	}
}

// mapped is a state that a guest calls for: a map, a list or an aggregate.
type mapped struct {
	state     uint16
	list      bool
	aggregate string // its type
	at        int    // its place among the function's aggregates
	lifetime         // of the entries of a map or a list
}

// find tells which map a guest means.
func (m *Maps) find(group, index int) (s mapped, ok bool) {
	if group < 0 || group >= m.batch.groupN {
		return s, false
	}
	called := m.task.program.functions[m.batch.groups[group].target].called
	if index < 0 || index >= len(called) {
		return s, false
	}
	return called[index], true
}

// address is the key of a group.
func (m *Maps) address(group int) []byte { return m.batch.messages[m.batch.groups[group].first].Key }

// written is the last write of an entry; nil when there is none.
func (m *Maps) written(state uint16, hash uint64, name []byte) *mapWrite {
	for at := m.latest[hash]; at > 0; at = m.writes[at-1].before {
		if w := &m.writes[at-1]; w.state == state && bytes.Equal(w.name, name) {
			return w
		}
	}
	return nil
}

// get is the value of an entry as the running message sees it: a view.
func (m *Maps) get(group int, state uint16, key []byte) (value []byte, present bool) {
	m.name = functions.AppendMapEntry(m.name[:0], m.task.home(m.address(group), state), key)
	return m.look(group, state|functions.MapEntries, functions.Hash(m.name), m.name)
}

// look is get by the whole name.
func (m *Maps) look(group int, state uint16, hash uint64, name []byte) (value []byte, present bool) {
	if w := m.written(state, hash, name); w != nil {
		return w.value, w.present
	}
	m.looked = append(m.looked[:0], name...)
	return m.read(group, state, hash, m.looked)
}

// read looks into the state.
func (m *Maps) read(group int, state uint16, hash uint64, name []byte) (value []byte, present bool) {
	m.entry[0] = statestore.Entry{Group: functions.GroupOf(m.batch.groups[group].hash, m.task.groups), State: state, Hash: hash, Key: name}
	if err := m.task.state.Read(m.task.now, m.entry[:]); err != nil {
		m.err = errors.Join(m.err, err)
		return nil, false
	}
	return m.entry[0].Value, m.entry[0].Present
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
	case s.list:
		value, present = m.getListed(group, s, key)
	case s.aggregate != "":
		value, present = m.look(group, s.state, m.batch.groups[group].hash, m.address(group))
	default:
		if value, present = m.get(group, s.state, key); present && s.idle {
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
	if !ok || message < 0 || message >= int(m.batch.groups[group].count) || len(m.writes) > 0 && group < m.writes[len(m.writes)-1].group {
		return abi.MapUnknown
	}
	if len(key) > functions.MaxMapKey {
		return abi.MapKey
	}
	if s.list {
		return m.writeList(group, message, s, key, value, present)
	}
	if s.aggregate != "" {
		return m.give(group, message, s, value, present)
	}
	if m.task.program.shares(s.state) {
		return m.ask(group, message, s.state, key, value, present)
	}
	m.name = functions.AppendMapEntry(m.name[:0], m.address(group), key)
	return m.put(&mapWrite{group: group, message: message, state: s.state | functions.MapEntries, listed: true, present: present, expires: s.expiry(m.task.now),
		hash: functions.Hash(m.name), name: m.name, value: value})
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
		last.value, last.present, last.expires = m.keep(w.value), w.present, w.expires
		m.keys.add(last)
		return 0
	}
	if e := &m.entry[0]; e.Hash == w.hash && e.State == w.state && bytes.Equal(e.Key, w.name) { // most are read before
		w.known, w.existed = true, e.Present
	}
	w.before, w.name, w.value = m.latest[w.hash], m.keep(w.name), m.keep(w.value)
	m.writes = append(m.writes, *w)
	m.latest[w.hash] = int32(len(m.writes))
	m.keys.add(&m.writes[len(m.writes)-1])
	return 0
}

// overflow refuses a write for which only the batch has no room.
func (m *Maps) overflow() int {
	m.full = true
	return abi.MapFull
}

func (m *Maps) keep(b []byte) []byte {
	at := len(m.memory)
	m.memory = append(m.memory, b...)
	return m.memory[at:len(m.memory):len(m.memory)]
}

// settle has the first done messages of a group write their maps. An error is the group's: nothing of it is written.
func (m *Maps) settle(group, done int) error {
	from := m.settled
	for m.settled < len(m.writes) && m.writes[m.settled].group <= group {
		m.settled++
	}
	if m.used&(1<<group) != 0 && done > 0 && done < int(m.batch.groups[group].count) {
		return errRenewal
	}
	m.finals, m.existed = m.finals[:0], m.existed[:0]
	before := len(m.task.writes)
	for i := from; i < m.settled; i++ {
		w := &m.writes[i]
		if w.group != group || w.message >= done || !m.last(i, done) {
			continue
		}
		if !w.listed {
			m.task.writes = append(m.task.writes, m.entryOf(w))
			continue
		}
		if !w.known {
			_, w.existed = m.read(group, w.state, w.hash, w.name)
		}
		m.finals, m.existed = append(m.finals, m.entryOf(w)), append(m.existed, w.existed)
	}
	if len(m.finals) == 0 {
		return nil
	}
	writes, err := m.changes.make(m.task, m.address(group), m.finals, m.existed, &m.memory)
	if err != nil && !errors.Is(err, errMapKeys) {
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
	for at := m.latest[w.hash]; int(at-1) > write; at = m.writes[at-1].before {
		if later := &m.writes[at-1]; later.message < done && later.state == w.state && bytes.Equal(later.name, w.name) {
			return false
		}
	}
	return true
}

func (m *Maps) entryOf(w *mapWrite) statestore.Entry {
	return statestore.Entry{Group: functions.GroupOf(m.batch.groups[w.group].hash, m.task.groups), State: w.state, Hash: w.hash, Key: w.name,
		Value: w.value, Present: w.present, Expires: w.expires}
}
