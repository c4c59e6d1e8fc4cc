package statequery

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/statestore"
)

// Count counts the keys and values of every function. It reads the whole snapshot.
func (c *Snapshot) Count(ctx context.Context) (StateCounts, error) {
	counts := StateCounts{Checkpoint: c.Manifest.Number, Age: AgeMillis(c.Manifest.Time), Functions: []FunctionCount{}}
	places := map[functions.TypeName]int{}
	of := make([]int, len(c.Dictionary.States)) // function index by state ID
	states := []int{}                           // number of states by function index
	for id, s := range c.Dictionary.States {
		if _, known := places[s.Function]; !known {
			places[s.Function] = len(counts.Functions)
			counts.Functions, states = append(counts.Functions, FunctionCount{Function: s.Function.String()}), append(states, 0)
		}
		of[id] = places[s.Function]
		states[of[id]]++
	}
	type address struct {
		function int
		key      string
	}
	err := c.Blocks(ctx, func(block []byte) (bool, error) {
		seen, maps := map[address]bool{}, mapRows{} // to count each key and each map once
		for e, err := range statestore.Entries(block) {
			if err != nil {
				return false, err
			}
			id := int(e.State &^ functions.MapEntries)
			if e.State == mapindex.State {
				if owner, _, ok := mapindex.Owner(e.Key); ok && int(owner) < len(of) {
					counts.Functions[of[owner]].Bytes += int64(len(e.Key) + len(e.Value))
				}
			}
			if e.State >= functions.DelayedState || id >= len(of) {
				continue
			}
			f := &counts.Functions[of[id]]
			f.Bytes += int64(len(e.Key) + len(e.Value))
			if e.State&functions.MapEntries != 0 && c.Dictionary.States[id].State == functions.WorkflowState {
				continue // a run counts once, by its head
			}
			key, whole := maps.whole(&e, c.Dictionary.Types)
			if !whole {
				continue
			}
			f.Values++
			if states[of[id]] > 1 {
				a := address{of[id], string(key)}
				if seen[a] {
					continue
				}
				seen[a] = true
			}
			f.Keys++
		}
		return true, nil
	})
	return counts, err
}
