package collections

import (
	"encoding/binary"
	"sort"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// A list is stored as a map with consecutive numbers as keys. Instead of an index, it has a span
// entry with the first number and the length.

// listRoom bounds the overhead of each of the two writes that change a list, so that both fit or
// neither.
const listRoom = writeRoom + 32

// listLimit returns the maximum length of a list, chosen so that one call can remove all entries.
func listLimit(address []byte) int64 {
	return min(functions.MaxList, maxMapWrites/int64(len(address)+listRoom)-2)
}

// living caches the first unexpired number of one list for the duration of a batch.
type living struct {
	group int
	state uint16
	from  int64
}

// home returns the address under which a group's list is stored, and its hash.
func (m *Maps) home(group int, s *plan.Collection) (address []byte, hash uint64) {
	if address, hash = m.address(group), m.batch.Groups[group].Hash; m.scope.Plan.Shared(s.State) {
		address = m.state.Home(address, s.State)
		hash = functions.Hash(address)
	}
	return address, hash
}

// span returns the unexpired range of a list as the running message sees it.
func (m *Maps) span(group int, s *plan.Collection) (first, length int64) {
	address, hash := m.home(group, s)
	value, _ := m.look(group, s.State, hash, address)
	first, length = functions.ParseSpan(value)
	if s.Millis == 0 || length == 0 {
		return first, length
	}
	if a := m.alive; a.group == group && a.state == s.State && first >= a.from {
		return first, length
	}
	// Entries expire in order, and the span entry expires with the last.
	gone := func(n int) bool {
		number := functions.MapNumber(first + int64(n))
		_, present := m.get(group, s.State, number[:])
		return !present
	}
	n := 0
	if gone(0) {
		n = sort.Search(int(length), func(n int) bool { return !gone(n) })
	}
	m.alive = living{group: group, state: s.State, from: first + int64(n)}
	return first + int64(n), length - int64(n)
}

// listExpires returns the expiry time of a list's last entry. An appended entry never expires
// before its predecessors, even if their TTL was longer.
func (m *Maps) listExpires(group int, s *plan.Collection, appends bool) int64 {
	if s.Millis == 0 {
		return 0
	}
	address, hash := m.home(group, s)
	expires := int64(0)
	if w := m.written(s.State, hash, address); w != nil {
		expires = w.expires
	} else if _, present := m.read(group, s.State, hash, address); present {
		expires = m.reads[group].Expires
	}
	if appends {
		expires = max(expires, s.Expiry(m.scope.Now))
	}
	return expires
}

// getListed returns the entry at a position, or the list's length if key is empty.
func (m *Maps) getListed(group int, s *plan.Collection, key []byte) (value []byte, present bool) {
	first, length := m.span(group, s)
	if len(key) == 0 {
		m.measure = binary.LittleEndian.AppendUint64(m.measure[:0], uint64(length))
		return m.measure, true
	}
	at, ok := functions.ParseMapNumber(key)
	if !ok || at < 0 || at >= length {
		return nil, false
	}
	number := functions.MapNumber(first + at)
	return m.get(group, s.State, number[:])
}

// writeList appends an entry or removes the first one.
func (m *Maps) writeList(group, message int, s *plan.Collection, key, value []byte, appends bool) int {
	address, hash := m.home(group, s)
	first, length := m.span(group, s)
	number := functions.MapNumber(first)
	switch {
	case len(key) > 0:
		return abi.MapKey
	case appends && length >= listLimit(address):
		return abi.MapFull
	case m.size+len(value)+2*(len(address)+listRoom) > maxMapWrites:
		return m.overflow()
	case appends:
		number = functions.MapNumber(first + length)
		length++
	case length == 0:
		return 0
	default:
		first, length = first+1, length-1
	}
	expires := m.listExpires(group, s, appends)
	m.name = functions.AppendMapEntry(m.name[:0], address, number[:])
	result := m.put(&mapWrite{group: group, message: message, state: s.State | functions.MapEntries, present: appends, expires: expires,
		hash: functions.Hash(m.name), name: m.name, value: value})
	if result != 0 {
		return result
	}
	m.measure = m.measure[:0]
	if length > 0 {
		m.measure = functions.AppendSpan(m.measure, first, length)
	}
	return m.put(&mapWrite{group: group, message: message, state: s.State, present: length > 0, expires: expires,
		hash: hash, name: address, value: m.measure})
}

// nextListed is MapNext for lists.
func (m *Maps) nextListed(group int, s *plan.Collection, from []byte, behind bool, out []byte) (n int, work int64) {
	first, length := m.span(group, s)
	at, ok := functions.ParseMapNumber(from)
	if ok && behind {
		at++
	}
	for ; at >= 0 && at < length; at++ {
		if m.remote != nil && !m.lookAhead(group, s.State, int(length-at), numbersFrom(first+at), &work) {
			break
		}
		work += listedWrite
		number, place := functions.MapNumber(first+at), functions.MapNumber(at)
		value, present := m.get(group, s.State, number[:])
		if !present { // possible after the clock was set back
			continue
		}
		size := abi.PutEntry(out[n:], place[:], value)
		if size == 0 && n == 0 {
			return abi.MapShort - abi.EntryHeader - len(place) - len(value), work
		}
		if size == 0 {
			break
		}
		n += size
	}
	return n, work
}

// numbersFrom returns a function that yields the key of the nth entry after first. Each key is
// valid until the next call.
func numbersFrom(first int64) func(int) []byte {
	var key [8]byte
	return func(n int) []byte {
		key = functions.MapNumber(first + int64(n))
		return key[:]
	}
}
