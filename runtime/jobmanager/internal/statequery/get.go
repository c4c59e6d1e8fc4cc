package statequery

import (
	"context"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Get returns the states of one key, in the order of specs.
func (c *Snapshot) Get(ctx context.Context, function functions.TypeName, specs []functions.StateSpec, key string) ([]StateValue, error) {
	values := []StateValue{}
	for _, s := range specs {
		values = append(values, Value(s, false, nil))
	}
	places := c.places(function, specs, key)
	rows := slices.Collect(maps.Keys(places)) // a few: each of the group's entries is compared with them
	wanted := func(e *statestore.Entry) bool {
		state, address := e.State, e.Key
		if state&functions.MapEntries != 0 {
			state &^= functions.MapEntries
			address, _, _ = functions.SplitMapEntry(address)
		}
		for i := range rows {
			if rows[i].state == state && rows[i].address == string(address) {
				return true
			}
		}
		return false
	}
	group := functions.GroupOf(functions.Hash([]byte(key)), c.Manifest.KeyGroups)
	found := mapRows{}
	err := c.scan(ctx, group, group+1, wanted, func(block []byte) (bool, error) {
		for e, err := range statestore.Entries(block) {
			if err != nil {
				return false, err
			}
			address, _, _ := functions.SplitMapEntry(e.Key)
			if _, wanted := places[mapRow{e.State &^ functions.MapEntries, string(address)}]; wanted && found.add(&e) {
				continue
			}
			if i, wanted := places[mapRow{e.State, string(e.Key)}]; wanted && !IsCollection(specs[i].Type) && specs[i].Windows == nil {
				values[i] = Value(specs[i], true, slices.Clone(e.Value))
			}
		}
		for row, entries := range found {
			i := places[row]
			values[i] = Value(specs[i], true, entries)
		}
		return false, nil
	})
	return values, err
}

// places maps the rows that hold a key's states to indexes in specs.
func (c *Snapshot) places(function functions.TypeName, specs []functions.StateSpec, key string) map[mapRow]int {
	at := map[mapRow]int{}
	for i, s := range specs {
		address := key
		if groups := c.Manifest.KeyGroups; s.Shared() {
			address = string(functions.CopyKeys(groups)[functions.GroupOf(functions.Hash([]byte(key)), groups)])
		}
		if id, known := c.Dictionary.StateID(s.Owner(function), s.Name); known {
			at[mapRow{id, address}] = i
		}
	}
	return at
}
