package keyed

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/statestore"
)

// change applies encoded changes to one replica. The last change to an entry wins.
func (st *Store) change(address, changes []byte) error {
	group := st.scope.GroupOf(address)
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
	st.scope.Changed()
	slices.SortStableFunc(entries, func(a, b statestore.Entry) int { return int(a.State) - int(b.State) })
	for len(entries) > 0 { // state by state, so that a full one does not affect the others
		n := 1
		for n < len(entries) && entries[n].State == entries[0].State {
			n++
		}
		if err := st.changeOne(address, entries[:n]); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// changeOne applies changes to one broadcast state in one replica.
func (st *Store) changeOne(address []byte, entries []statestore.Entry) error {
	before := slices.Clone(entries)
	if err := st.Read(st.scope.Now, before); err != nil {
		return err
	}
	changes := make([]mapindex.Change, len(entries))
	for i := range entries {
		changes[i] = mapindex.Change{Entry: entries[i], Existed: before[i].Present}
	}
	var made Indexer
	writes, err := made.Update(st, nil, address, changes, false, new([]byte))
	if errors.Is(err, ErrIndexFull) { // concurrent changes filled it; all replicas drop the same keys
		changes = slices.DeleteFunc(changes, func(c mapindex.Change) bool { return !c.Existed })
		if entries[0].Group == 0 {
			st.scope.Log.Warn("broadcast state is full; dropping new keys", "warning", "broadcast-full", "keys", len(entries)-len(changes))
		}
		writes, err = made.Update(st, nil, address, changes, false, new([]byte))
	}
	if err != nil {
		return err
	}
	return st.Write(writes)
}

// AppendChange encodes a change to broadcast state: u16 state, u8 1 if it sets a value, then the
// length-prefixed key and value.
func AppendChange(b []byte, state uint16, key, value []byte, present bool) []byte {
	b = binary.LittleEndian.AppendUint16(b, state)
	if present {
		b = append(b, 1)
	} else {
		b = append(b, 0)
	}
	return functions.AppendPart(functions.AppendPart(b, key), value)
}

// parseChange decodes the first change in b. The entry has no group, key or hash yet.
func parseChange(b []byte) (e statestore.Entry, key, rest []byte, err error) {
	if len(b) >= 3 {
		e.State, e.Present = binary.LittleEndian.Uint16(b)|functions.MapEntries, b[2] == 1
		var ok, whole bool
		key, rest, ok = functions.NextPart(b[3:])
		if e.Value, rest, whole = functions.NextPart(rest); ok && whole {
			return e, key, rest, nil
		}
	}
	return e, nil, nil, errors.New("corrupt broadcast state change")
}
