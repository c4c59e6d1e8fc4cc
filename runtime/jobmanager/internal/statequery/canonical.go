package statequery

import (
	"bytes"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// canonicalState removes from a job's lists and windows what depends on how its messages were
// batched: the number of a list's first entry, that of a count window's first pane, and the
// division of panes into chunks. Two runs on the same input can differ in all of these.
func canonicalState(baseline, candidate *Snapshot) checkpoint.Canonical {
	reader := stored.NewReader(&candidate.Dictionary, stored.Filter{})
	return func(entries []statestore.Entry) (result []statestore.Entry) {
		rows := map[scopedOwner][]stored.Entry{}
		for _, raw := range entries {
			// The comparison reports an invalid entry.
			if e := (stored.Entry{Entry: raw}); reader.Classify(&e) == nil && (e.Kind == stored.Pane || isListItem(&e)) {
				row := scopedOwner{int(e.Declared.ID), string(e.Owner)}
				rows[row] = append(rows[row], e)
			} else {
				result = append(result, raw)
			}
		}
		for _, items := range rows {
			add := func(key, value []byte) {
				key = functions.AppendMapEntry(nil, items[0].Owner, key)
				result = append(result, statestore.Entry{State: items[0].State, Key: key, Value: value})
			}
			if items[0].Kind == stored.Pane {
				canonicalPanes(paneOperator(&items[0], baseline, candidate).Spec, items, add)
			} else {
				canonicalList(items, add)
			}
		}
		return result
	}
}

func isListItem(e *stored.Entry) bool {
	return e.Kind == stored.OperatorItem || e.Kind == stored.Item && strings.HasPrefix(e.Declared.Type, functions.List)
}

// canonicalList numbers a list's entries from 0.
func canonicalList(items []stored.Entry, add func(key, value []byte)) {
	slices.SortFunc(items, func(a, b stored.Entry) int { return bytes.Compare(a.Key, b.Key) })
	for i := range items {
		index := functions.MapNumber(int64(i))
		add(index[:], items[i].Value)
	}
}

// canonicalPanes gives each pane one entry, and numbers the panes of count windows from 0.
func canonicalPanes(spec *functions.Windows, items []stored.Entry, add func(key, value []byte)) {
	var counted int64
	for _, p := range windowEntriesOf(items).whole(spec) {
		id := window.ID{Pane: p.Number}
		if spec.Kind == abi.WindowCount && !id.Kept() {
			id.Pane = counted
			counted++
		}
		add(id.Append(nil), append(p.AppendHeader(nil), p.Data...))
	}
}
