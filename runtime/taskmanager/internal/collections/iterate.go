package collections

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// listedKey and listedWrite are the fuel charged per key and per buffered write for listing a
	// map.
	listedKey, listedWrite = 20, 400
	// movedKeys is the number of keys, 12 KB, that an insertion may shift free of charge.
	movedKeys = 512
)

// mapKeys caches the sorted keys of one map. It may include keys that the batch has deleted.
type mapKeys struct {
	group  int
	state  uint16
	valid  bool
	spare  int64 // keys that insertions may still shift, paid for by the fuel for listing
	sorted [][]byte
	made   [][]byte // scratch for list
}

// of reports whether the cache holds the given map.
func (k *mapKeys) of(group int, state uint16) bool {
	return k.valid && k.group == group && k.state == state
}

// add inserts a written key. Once insertions have used up spare, the cache is dropped, and the
// guest pays to rebuild it.
func (k *mapKeys) add(w *mapWrite) {
	if !w.listed || !w.present || !k.of(w.group, w.state&^functions.MapEntries) {
		return
	}
	_, key, _ := functions.SplitMapEntry(w.name)
	at, found := slices.BinarySearchFunc(k.sorted, key, bytes.Compare)
	if found {
		return
	}
	if moved := len(k.sorted) - at; moved > movedKeys {
		k.spare -= int64(moved)
	}
	if k.valid = k.spare >= 0; k.valid {
		k.sorted = slices.Insert(k.sorted, at, key)
	}
}

// MapNext copies entries in the order of their keys.
func (m *Maps) MapNext(group, index int, from []byte, behind bool, out []byte) (n int, work int64) {
	s, ok := m.find(group, index)
	if !ok || s.Aggregate != "" {
		return abi.MapUnknown, 0
	}
	if s.List {
		return m.nextListed(group, s, from, behind, out)
	}
	if !m.keys.of(group, s.State) {
		work = m.list(group, s.State)
	}
	at, found := slices.BinarySearchFunc(m.keys.sorted, from, bytes.Compare)
	if found && behind {
		at++
	}
	keys := m.keys.sorted[at:]
	for i, key := range keys {
		if m.remote != nil && !m.lookAhead(group, s.State, len(keys)-i, func(n int) []byte { return keys[i+n] }, &work) {
			break
		}
		work += listedWrite
		value, present := m.get(group, s.State, key)
		if !present {
			continue
		}
		size := abi.PutEntry(out[n:], key, value)
		if size == 0 && n == 0 {
			return abi.MapShort - abi.EntryHeader - len(key) - len(value), work
		}
		if size == 0 {
			break
		}
		n += size
	}
	return n, work
}

// list fills the key cache from a map's index and the group's buffered writes, and returns the
// fuel.
func (m *Maps) list(group int, state uint16) (work int64) {
	made, sorted := m.keys.made[:0], m.keys.sorted[:0]
	for i := range m.writes {
		if w := &m.writes[i]; w.group == group && w.state == state|functions.MapEntries && w.present {
			_, key, _ := functions.SplitMapEntry(w.name)
			made = append(made, key)
		}
	}
	slices.SortFunc(made, bytes.Compare)
	m.keys = mapKeys{group: group, state: state, valid: true, made: made}
	address := m.state.Home(m.address(group), state)
	index, _ := m.read(group, state, functions.Hash(address), address)
	for more := true; more; {
		var key []byte
		key, index, more = functions.NextPart(index)
		for len(made) > 0 && (!more || bytes.Compare(made[0], key) < 0) {
			sorted, made = append(sorted, made[0]), made[1:]
		}
		if more {
			sorted = append(sorted, key)
		}
	}
	m.keys.sorted = slices.CompactFunc(sorted, bytes.Equal)
	m.keys.spare = int64(listedKey*len(m.keys.sorted) + listedWrite*len(m.writes))
	return m.keys.spare
}
