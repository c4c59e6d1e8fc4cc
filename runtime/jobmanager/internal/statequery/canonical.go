package statequery

import (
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
		listsAndPanes := func(yield func(*stored.Entry) bool) {
			var e stored.Entry
			for _, e.Entry = range entries {
				if reader.Classify(&e) != nil || e.Kind != stored.Pane && !isListItem(&e) {
					result = append(result, e.Entry) // the comparison reports an invalid entry
				} else if !yield(&e) {
					return
				}
			}
		}
		for _, c := range Collections(listsAndPanes) {
			add := func(key, value []byte) {
				result = append(result, statestore.Entry{State: c.State, Key: functions.AppendMapEntry(nil, c.Owner, key), Value: value})
			}
			if c.Kind == stored.Pane {
				canonicalPanes(paneOperator(&c.Entry, baseline, candidate).Spec, c.Items, add)
				continue
			}
			for i, item := range c.Items {
				index := functions.MapNumber(int64(i))
				add(index[:], item.Value)
			}
		}
		return result
	}
}

func isListItem(e *stored.Entry) bool {
	return e.Kind == stored.OperatorItem || e.Kind == stored.Item && strings.HasPrefix(e.Declared.Type, functions.List)
}

// canonicalPanes gives each pane one entry, and numbers the panes of count windows from 0.
func canonicalPanes(spec *functions.Windows, items []Item, add func(key, value []byte)) {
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
