package timers

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Tidy is Prune for an index that keeps loading deltas and has not been started. It handles one key
// group per call, including its event-time alarms and noted calls, and reports whether more remain.
func (a *Index) Tidy(state statestore.Backend, now int64) (more bool, err error) {
	indexes := []*Index{a}
	for _, e := range a.events {
		indexes = append(indexes, e.Index)
	}
	if a.hand == 0 {
		if loadedAlarms(indexes) <= max(PruneThreshold, 2*int(state.State(functions.DelayedState).Keys)) {
			return false, nil
		}
		a.hand = len(a.groups)
	}
	a.hand--
	group := a.from + functions.KeyGroup(a.hand)
	for _, index := range indexes {
		g := index.groups[a.hand]
		if g == nil {
			continue
		}
		calls := g.calls
		if *g, err = index.pruned(state, now, group, g); err != nil {
			return false, err
		}
		slices.Sort(calls)
		for _, key := range slices.Compact(calls) {
			entry := []statestore.Entry{entryAt(group, []byte(key))}
			if err := state.Read(now, entry); err != nil {
				return false, err
			}
			if entry[0].Present {
				g.calls = append(g.calls, key)
			}
		}
	}
	return a.hand > 0, nil
}

func loadedAlarms(indexes []*Index) (count int) {
	for _, index := range indexes {
		for _, g := range index.groups {
			if g != nil {
				count += g.count
			}
		}
	}
	return count
}
