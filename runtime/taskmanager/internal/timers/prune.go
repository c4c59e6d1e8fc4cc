package timers

import (
	"bytes"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Prune removes stale alarms, one key group per call, once their number has doubled since the last
// pass. Otherwise a timer that is reset on every event would leave one alarm per event.
func (a *Index) Prune(state statestore.Backend, now int64) error {
	if a.hand == 0 {
		if a.count <= a.limit {
			return nil
		}
		if int64(a.count) < 2*state.State(functions.DelayedState).Keys { // most alarms are live
			a.limit = 2 * a.count
			return nil
		}
		a.hand = len(a.groups)
	}
	a.hand--
	if a.hand == 0 {
		defer func() { a.limit = max(2*a.count, PruneThreshold) }()
	}
	g := a.groups[a.hand]
	if g == nil {
		return nil
	}
	var err error
	a.change(a.hand, g, func() { *g, err = a.pruned(state, now, a.from+functions.KeyGroup(a.hand), g) })
	return err
}

// pruned drains g and returns its live alarms, without duplicates.
func (a *Index) pruned(state statestore.Backend, now int64, group functions.KeyGroup, g *groupAlarms) (kept groupAlarms, err error) {
	kept.number, kept.lastWaiting = g.number, g.lastWaiting
	var room [2 * Burst]Alarm
	var d Delayed
	var names []byte
	var seen namesAt
	for g.count > 0 {
		alarms := room[:min(g.count, len(room))]
		names = names[:0]
		for i := range alarms {
			name, due := len(names), g.first()
			names = g.next(names)
			alarms[i] = Alarm{group, due, names[name:]}
		}
		found, err := a.Find(state, now, alarms)
		if err != nil {
			return kept, err
		}
		for _, f := range found {
			if err := d.Parse(f.Entry.Key, f.Entry.Value); err != nil {
				return kept, fmt.Errorf("key group %d: %w", group, err)
			}
			if a := &alarms[f.Alarm]; d.Due == a.Due && seen.first(a.Due, a.Name) {
				kept.add(a.Due, a.Name)
			}
		}
	}
	return kept, nil
}

// namesAt is the set of alarm names seen at one due time. Most times have one, which needs no map.
type namesAt struct {
	due    int64
	name   []byte
	others map[string]bool
}

// first records an alarm and reports whether it is new. Alarms must arrive in time order.
func (n *namesAt) first(due int64, name []byte) bool {
	if due != n.due {
		*n = namesAt{due: due, name: append(n.name[:0], name...)}
		return true
	}
	if bytes.Equal(name, n.name) || n.others[string(name)] {
		return false
	}
	if n.others == nil {
		n.others = map[string]bool{}
	}
	n.others[string(name)] = true
	return true
}
