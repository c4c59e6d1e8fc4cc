package taskmanager

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// askedChange is what a message asks to be changed in a broadcast state.
type askedChange struct {
	group, message int
	value          []byte // see appendChange
}

// home is the address at which an address finds a map or a list: itself, or that of its key group.
func (t *task) home(address []byte, state uint16) []byte {
	if !t.scope.Plan.Shared(state) {
		return address
	}
	return t.copyKeys()[t.scope.GroupOf(address)]
}

// copyKeys are made once a state is shared.
func (t *task) copyKeys() [][]byte {
	if t.copies == nil {
		t.copies = functions.CopyKeys(t.scope.Groups)
	}
	return t.copies
}

// ask notes a change of a broadcast state, which nobody sees before it has come to a copy. Whether there is room is told by the copies of this task: what is
// on its way to them comes on top.
func (m *Maps) ask(group, message int, state uint16, key, value []byte, present bool) int {
	size := writeRoom + len(key) + len(value)
	if m.size+size > maxMapWrites {
		return m.overflow()
	}
	entry := string(binary.LittleEndian.AppendUint16(nil, state)) + string(key)
	before, asked := m.sizes[entry]
	if !asked {
		if old, known := m.get(group, state, key); known {
			before = len(key) + len(old)
		}
	}
	after := 0
	if present {
		after = len(key) + len(value)
	}
	from, to := m.task.scope.Range()
	kept := int(m.task.state.State(state|functions.MapEntries).Bytes) / (to - from)
	if grows := after - before; grows > 0 && kept+m.grown+grows > functions.BroadcastLimit(m.task.scope.Groups) {
		return abi.MapShared
	}
	if m.sizes == nil {
		m.sizes = map[string]int{}
	}
	m.sizes[entry] = after
	m.grown += after - before
	m.size += size
	m.asked = append(m.asked, askedChange{group, message, appendChange(nil, state, key, value, present)})
	return 0
}

// broadcast sends what the first done messages of a group have asked for to the first copy.
func (m *Maps) broadcast(group, done int) {
	for _, c := range m.asked {
		if c.group == group && c.message < done {
			m.task.sendChanges(m.task.copyKeys()[0], c.value)
		}
	}
}

func (t *task) sendChanges(to, changes []byte) {
	t.deliver(&functions.Message{Sender: functions.NoSender, Kind: functions.KindChange, Time: t.scope.Now, Key: to, Value: changes})
}

// passedBytes bounds what is passed on in one message, of which there is one for each key group.
const passedBytes = 1 << 20

// takeChanges makes the changes of a message in its copy. Those for the first copy wait for passOn.
func (t *task) takeChanges(m *functions.Message) error {
	if !bytes.Equal(m.Key, t.copyKeys()[0]) {
		return t.change(m.Key, m.Value)
	}
	t.passing = append(t.passing, m.Value...)
	if len(t.passing) < passedBytes {
		return nil
	}
	return t.passOn()
}

// passOn makes the changes that have come to the first copy, there and in all others: many at once, as each new key writes the list of all keys.
func (t *task) passOn() error {
	if len(t.passing) == 0 {
		return nil
	}
	copies := t.copyKeys()
	for _, other := range copies[1:] {
		t.sendChanges(other, t.passing)
	}
	changes := t.passing
	t.passing = nil
	return t.change(copies[0], changes)
}

// change makes changes in one copy. Of those to the same entry the last counts.
func (t *task) change(address, changes []byte) error {
	group := t.scope.GroupOf(address)
	var entries []statestore.Entry
	places := map[string]int{}
	for len(changes) > 0 {
		e, key, rest, err := parseChange(changes)
		if err != nil {
			return err
		}
		entry := string(changes[:2]) + string(key)
		changes = rest
		if at, again := places[entry]; again {
			entries[at].Value, entries[at].Present = e.Value, e.Present
			continue
		}
		places[entry] = len(entries)
		e.Group, e.Key = group, functions.AppendMapEntry(nil, address, key)
		e.Hash = functions.Hash(e.Key)
		entries = append(entries, e)
	}
	t.scope.Changed()
	slices.SortStableFunc(entries, func(a, b statestore.Entry) int { return int(a.State) - int(b.State) })
	for len(entries) > 0 { // each on its own: one that is full leaves the others alone
		n := 1
		for n < len(entries) && entries[n].State == entries[0].State {
			n++
		}
		if err := t.changeOne(address, entries[:n]); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// changeOne makes changes to one broadcast state in one copy.
func (t *task) changeOne(address []byte, entries []statestore.Entry) error {
	before := slices.Clone(entries)
	if err := t.state.Read(t.scope.Now, before); err != nil {
		return err
	}
	existed := make([]bool, len(before))
	for i := range before {
		existed[i] = before[i].Present
	}
	var made mapChanges
	writes, err := made.make(t, address, entries, existed, new([]byte))
	if errors.Is(err, errMapKeys) { // who asked could not see what was on its way; all copies leave the same out
		if entries[0].Group == 0 {
			t.scope.Log.Warn("a broadcast state is full, and new keys of it are left out", "keys", len(made.moved))
		}
		known := entries[:0]
		for i := range entries {
			if existed[i] {
				known = append(known, entries[i])
			}
		}
		existed = slices.DeleteFunc(existed, func(existed bool) bool { return !existed })
		writes, err = made.make(t, address, known, existed, new([]byte))
	}
	if err != nil {
		return err
	}
	return t.state.Write(writes)
}

// appendChange writes a change: u16 state, u8 1 when there is a value, then key and value behind their lengths.
func appendChange(b []byte, state uint16, key, value []byte, present bool) []byte {
	b = binary.LittleEndian.AppendUint16(b, state)
	if present {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	return functions.AppendPart(functions.AppendPart(b, key), value)
}

// parseChange splits the first change off, as an entry without its place.
func parseChange(b []byte) (e statestore.Entry, key, rest []byte, err error) {
	if len(b) >= 3 {
		e.State, e.Present = binary.LittleEndian.Uint16(b)|functions.MapEntries, b[2] == 1
		var ok, whole bool
		key, rest, ok = functions.NextPart(b[3:])
		if e.Value, rest, whole = functions.NextPart(rest); ok && whole {
			return e, key, rest, nil
		}
	}
	return e, nil, nil, errors.New("damaged change of a broadcast state")
}
