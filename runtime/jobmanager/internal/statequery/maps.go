package statequery

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// readableMap shows the entries of a map or a list, which stand in b by turns as key and value.
func readableMap(kind, value string, b []byte) any {
	type entry struct {
		key   []byte
		value any
	}
	var entries []entry
	for len(b) > 0 {
		key, rest, ok := functions.NextPart(b)
		stored, rest, more := functions.NextPart(rest)
		if !ok || !more {
			break
		}
		entries = append(entries, entry{key, readable(value, stored)})
		b = rest
	}
	if of, _, _ := functions.MapType(kind); of == functions.List {
		slices.SortFunc(entries, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
		list := make([]any, len(entries))
		for i := range entries {
			list[i] = entries[i].value
		}
		return list
	}
	byKey := map[string]any{}
	for _, e := range entries {
		byKey[mapKeyText(kind, e.key)] = e.value
	}
	return byKey
}

// mapped tells that a state of that type is a map or a list. It has a value where it has entries: the list of its keys may outlast those that expire.
func IsCollection(kind string) bool {
	_, _, ok := functions.MapType(kind)
	return ok
}

// mapKeyText shows a key of a map of that type. One of a list is the number that the entry got, and not its place.
func mapKeyText(kind string, key []byte) string {
	if of, _, _ := functions.MapType(kind); of == "int64" || of == functions.List {
		if n, ok := functions.ParseMapNumber(key); ok {
			return strconv.FormatInt(n, 10)
		}
	}
	return string(key)
}

// mapRows gathers the entries of maps out of a block, by their states and addresses, in the form that readable takes.
type mapRows map[mapRow][]byte

type mapRow struct {
	state   uint16
	address string
}

// add takes an entry of a block, and tells whether it is one of a map.
func (m mapRows) add(e *statestore.Entry) bool {
	if e.State&functions.MapEntries == 0 || e.State >= functions.DelayedState {
		return false
	}
	if address, key, ok := functions.SplitMapEntry(e.Key); ok {
		row := mapRow{e.State &^ functions.MapEntries, string(address)}
		m[row] = functions.AppendPart(functions.AppendPart(m[row], key), e.Value)
	}
	return true
}

// whole tells whether an entry of a block counts as a value, and of which key. A map is one value: the list of its keys counts, or where entries expire the first of
// them that comes.
func (m mapRows) whole(e *statestore.Entry, types []string) (key []byte, counts bool) {
	if e.State&functions.MapEntries == 0 {
		return e.Key, e.Expires == 0 || int(e.State) >= len(types) || !IsCollection(types[e.State])
	}
	address, _, ok := functions.SplitMapEntry(e.Key)
	if !ok || e.Expires == 0 {
		return nil, false
	}
	row := mapRow{e.State &^ functions.MapEntries, string(address)}
	_, again := m[row]
	m[row] = nil
	return address, !again
}
