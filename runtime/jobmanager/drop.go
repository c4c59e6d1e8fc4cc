package jobmanager

import (
	"context"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore"
)

const (
	// erasedTogether bounds the keys of one message that takes values away, which is JSON, and one epoch's work for a task.
	erasedTogether = 1000
	// erasing is how many such messages wait for their commits at once: each may take a whole checkpoint interval.
	erasing = 64
)

// DroppedState tells what became of a state that was dropped.
type DroppedState struct {
	Function string `json:"function"`
	State    string `json:"state"`
	Values   int    `json:"values" doc:"Number of values deleted. A map or a list counts as its entries plus one."`
}

// DropState takes the values away that a state has left behind which the running version does not declare, for every key, and frees its name. It
// may be asked for again when it did not come to its end.
func (m *Manager) DropState(ctx context.Context, name string, function functions.TypeName, state, by string) (DroppedState, error) {
	dropped := DroppedState{Function: function.String(), State: state}
	h, err := m.jobs.Find(name)
	if err != nil {
		return dropped, err
	}
	freed, err := h.FreeState(ctx, functions.StateKey{Function: function, State: state}, by)
	if err != nil {
		return dropped, err
	}
	anybody := h.Spec().Modules[0].Description.Functions[0].Type // a query needs one, but erasing ignores it
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return dropped, err
	}
	defer c.Release()
	err = askOwners(ctx, h, erasing, func(ctx context.Context, ask func(*wire.Query)) error {
		return c.Blocks(ctx, func(block []byte) (more bool, err error) {
			for values := range slices.Chunk(left(block, freed.IDs, &err), erasedTogether) {
				dropped.Values += len(values)
				address := values[0].Key
				if values[0].State&functions.MapEntries != 0 {
					address, _, _ = functions.SplitMapEntry(address)
				}
				ask(&wire.Query{Function: anybody, Key: address, Erase: values})
			}
			return err == nil, err
		})
	})
	if err == nil && dropped.Values == 0 {
		err = freed.InUse
	}
	return dropped, err
}

// left are the values of a block that have one of these numbers. err is why they are not all.
func left(block []byte, ids []uint16, err *error) (values []wire.Erased) {
	for e, broken := range statestore.Entries(block) {
		if broken != nil {
			*err = broken
			return nil
		}
		if e.State < functions.DelayedState && slices.Contains(ids, e.State&^functions.MapEntries) {
			values = append(values, wire.Erased{State: e.State, Key: slices.Clone(e.Key)})
		}
	}
	return values
}
