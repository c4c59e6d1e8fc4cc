package statequery

import (
	"bytes"
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/statestore"
)

// Letters reads the dead-letter state of a key group that the manifest has a count for.
func (c *Snapshot) Letters(ctx context.Context, group functions.KeyGroup) (*deadletter.Group, error) {
	wanted := func(e *statestore.Entry) bool { return e.State == deadletter.State }
	entries := map[string][]byte{}
	home := deadletter.Home(group, c.Manifest.KeyGroups)
	err := c.scan(ctx, home, home+1, wanted, func(block []byte) (bool, error) {
		for e, err := range statestore.EntriesThat(block, wanted) {
			if err != nil {
				return false, err
			}
			entries[string(e.Key)] = bytes.Clone(e.Value)
		}
		return false, nil
	})
	if err != nil {
		return nil, err
	}
	return deadletter.DecodeGroup(group, entries)
}
