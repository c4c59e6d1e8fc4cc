package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// committedState reads the state of a key out of the storage, unless its task knows the same.
func (m *Manager) committedState(ctx context.Context, h *master.Handle, function functions.TypeName, key string, specs []functions.StateSpec, at string) (StateView, error) {
	if at == "" {
		if view, known := knownState(ctx, h, wire.Query{Function: function, Key: []byte(key)}); known {
			return view, nil
		}
	}
	c, err := m.snapshots.Open(ctx, h, at)
	if err != nil {
		return StateView{}, err
	}
	defer c.Release()
	view := StateView{Function: function.String(), Key: key, KeyBytes: statequery.BinaryKey(key), Checkpoint: c.Manifest.Number, Age: statequery.AgeMillis(c.Manifest.Time)}
	view.States, err = c.Get(ctx, function, specs, key)
	return view, err
}
