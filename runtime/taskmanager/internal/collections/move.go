package collections

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// The old and the new form of a migrating collection are two states, so the state of an entry shows
// whether it is converted. The guest reads them as one collection, in which a list's old entries come
// first. It converts an entry with a move, which deletes and writes in one step; see abi.MapMove.

// role is the part that a list has in the moves of a call.
type role uint8

const (
	noRole role = iota
	gives       // entries leave its end
	takes       // entries join its front
)

// HasMoves reports whether the call has moved an entry, even in a message that failed.
func (m *Buffer) HasMoves() bool { return m.hasMoves }

// Moved returns the number of entries that the successful messages of a staged group have moved.
func (m *Buffer) Moved(group int) int {
	if m.opened&(1<<group) == 0 {
		return 0
	}
	return m.groups[group].stagedMoves
}

// Converted returns the values that the call has moved to the front of a list, in order, and the
// numbers [first, end) of the list with them. It returns no values if there was no such move.
func (m *Buffer) Converted(root *statestore.Entry) (values [][]byte, first, end int64) {
	for group := range m.groups {
		if m.opened&(1<<group) == 0 {
			continue
		}
		for _, l := range m.groups[group].lists {
			if l.role != takes || l.root.State != root.State || string(l.root.Key) != string(root.Key) {
				continue
			}
			for _, e := range slices.Backward(l.prepended) {
				values = append(values, e.value)
			}
			return values, l.first, l.end
		}
	}
	return nil, 0, 0
}

// move carries out a MapSet with an index of abi.MapMove.
func (m *Maps) move(group, message, from, to int, key, value []byte) (result int) {
	source, known := m.find(group, from)
	target, ok := m.writable(group, message, to)
	if !known || !ok || !slices.Contains(m.function(group).EarlierForms(target), source) {
		return abi.MapUnknown
	}
	switch {
	case len(key) > functions.MaxMapKey || target.List && len(key) > 0:
		return abi.MapKey
	case len(value) > statestore.MaxValueBytes:
		return abi.MapValue
	case target.List:
		result = m.moveListed(group, message, source, target, value)
	default:
		result = m.moveMapped(group, message, source, target, key, value)
	}
	if result == 0 {
		g := m.open(group)
		g.moves, m.hasMoves = append(g.moves, message), true
	}
	return result
}

// writeTime returns the time from which the TTLs of a group's writes count.
func (m *Maps) writeTime(group int) int64 {
	return m.scope.WriteTime(m.batch.First(&m.batch.Groups[group]))
}

// expiryIn returns when a stored entry expires after a move to target. ok is false if it is absent.
// Only an entry that had no TTL starts one.
func (m *Maps) expiryIn(target *plan.Collection, group int, state uint16, key []byte) (expires int64, ok bool) {
	if _, present := m.get(group, state, key); !present {
		return 0, false
	}
	expires = m.reads[group].Expires
	if w := m.written(state|functions.MapEntries, functions.Hash(m.name), m.name); w != nil {
		expires = w.expires
	}
	if expires == 0 || target.Millis == 0 {
		expires = target.Expiry(m.writeTime(group))
	}
	return expires, true
}

func (m *Maps) moveMapped(group, message int, source, target *plan.Collection, key, value []byte) int {
	expires, ok := m.expiryIn(target, group, source.State, key)
	if !ok {
		return abi.MapAbsent
	}
	// Neither write may be refused after the other was made.
	if m.size+len(value)+2*(len(m.name)+writeRoom) > maxMapWrites {
		return m.overflow()
	}
	m.writeMap(group, message, source.State, key, nil, false, 0)
	return m.writeMap(group, message, target.State, key, value, true, expires)
}

// moveListed moves the last entry of source to the front of target. A move reuses numbers that other
// changes may have freed, so a call cannot do both to one list.
func (m *Maps) moveListed(group, message int, source, target *plan.Collection, value []byte) int {
	m.list(group, target) // opening a list invalidates the pointers to others
	from, to := m.list(group, source), m.list(group, target)
	size := len(value) + len(to.root.Key) + 2*listRoom
	switch {
	case m.batch.Groups[group].Count > 1 || m.size+size > maxMapWrites:
		return m.overflow() // the messages run again one by one
	case len(from.history) > 0 && from.role != gives, len(to.history) > 0 && to.role != takes:
		return abi.MapUnknown
	case from.first == from.end:
		return abi.MapAbsent
	}
	last := functions.MapNumber(from.end - 1)
	expires, _ := m.expiryIn(target, group, source.State, last[:])
	switch first := functions.MapNumber(to.first); {
	case to.first == to.end:
		to.expires = expires
	case len(to.prepended) > 0: // no entry may outlive its successor
		expires = min(expires, to.prepended[len(to.prepended)-1].expires)
	default:
		next, _ := m.expiryIn(target, group, target.State, first[:])
		expires = min(expires, next)
	}
	m.size, from.role, to.role = m.size+size, gives, takes
	from.end, to.first = from.end-1, to.first-1
	to.prepended = append(to.prepended, listEntry{m.memory.Keep(value), expires})
	from.record(message)
	to.record(message)
	return 0
}

// appendExpiry returns when an entry expires that is appended now. It must outlive the unconverted
// entries, which precede it.
func (m *Maps) appendExpiry(group int, s *plan.Collection) int64 {
	expires := s.Expiry(m.writeTime(group))
	if s.Source == 0 || expires == 0 {
		return expires
	}
	for _, earlier := range m.function(group).EarlierForms(s) {
		if l := m.list(group, earlier); l.first < l.end {
			expires = max(expires, l.expires)
		}
	}
	return expires
}

// switchCursor makes the cursor the one that was last used for a state. A guest scans the forms of a
// migrating map in turns, and rebuilding a cursor each time would take quadratic time.
func (m *Maps) switchCursor(state uint16) {
	at := slices.IndexFunc(m.otherCursors, func(c cursor) bool { return c.root.State == state })
	if at < 0 {
		at, m.otherCursors = len(m.otherCursors), append(m.otherCursors, cursor{})
	}
	m.cursor, m.otherCursors[at] = m.otherCursors[at], m.cursor
}
