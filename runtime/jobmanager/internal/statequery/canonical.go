package statequery

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// canonicalState removes from a job's lists and windows what depends on how its messages were
// batched: the number of a list's first entry, that of a count window's first pane, and the
// division of panes into chunks. Two runs on the same input can differ in all of these.
func canonicalState(baseline, candidate *Snapshot) checkpoint.Canonical {
	windows, types := windowOperators(baseline, candidate), candidate.Dictionary.Types
	isList := func(id int) bool {
		key, _, _ := functions.MapType(types[id])
		return key == functions.List
	}
	return func(entries []statestore.Entry) (result []statestore.Entry) {
		rows := map[mapRow][]statestore.Entry{}
		for _, e := range entries {
			id := int(e.State &^ functions.MapEntries)
			address, _, ok := functions.SplitMapEntry(e.Key)
			if ok && e.State&functions.MapEntries != 0 && id < len(types) && (windows[id] != nil || isList(id)) {
				row := mapRow{uint16(id), string(address)}
				rows[row] = append(rows[row], e)
			} else {
				result = append(result, e)
			}
		}
		for row, stored := range rows {
			add := func(key, value []byte) {
				key = functions.AppendMapEntry(nil, []byte(row.address), key)
				result = append(result, statestore.Entry{State: row.state | functions.MapEntries, Key: key, Value: value})
			}
			if o := windows[int(row.state)]; o != nil {
				canonicalPanes(o.Spec, stored, add)
			} else {
				canonicalList(stored, add)
			}
		}
		return result
	}
}

// canonicalList numbers a list's entries from 0.
func canonicalList(stored []statestore.Entry, add func(key, value []byte)) {
	slices.SortFunc(stored, func(a, b statestore.Entry) int { return bytes.Compare(a.Key, b.Key) })
	for i := range stored {
		index := functions.MapNumber(int64(i))
		add(index[:], stored[i].Value)
	}
}

// canonicalPanes gives each pane one entry, and numbers the panes of count windows from 0.
func canonicalPanes(spec *functions.Windows, stored []statestore.Entry, add func(key, value []byte)) {
	var counted int64
	for _, p := range windowEntriesOf(stored).whole(spec) {
		id := window.ID{Pane: p.Number}
		if spec.Kind == abi.WindowCount && !id.Kept() {
			id.Pane = counted
			counted++
		}
		add(id.Append(nil), append(p.AppendHeader(nil), p.Data...))
	}
}
