package statequery

import (
	"context"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Filter selects entries of a snapshot.
type Filter struct {
	Key    []byte // if not nil, only the key group of this key is read
	Wanted func(*statestore.Entry) bool
	Now    int64 // Unix ms; entries that have expired by then are omitted
}

// Groups calls yield with a block for each key group that has selected entries. Unlike Blocks, it runs
// at full speed and takes no place in the Pool, so callers must limit themselves.
func (c *Snapshot) Groups(ctx context.Context, f Filter, yield func(block []byte) error) error {
	from, to := functions.KeyGroup(0), functions.KeyGroup(c.Manifest.KeyGroups)
	if f.Key != nil {
		from = functions.GroupOf(functions.Hash(f.Key), c.Manifest.KeyGroups)
		to = from + 1
	}
	state, err := c.open(ctx, from, to, f.Now)
	if err != nil {
		return c.explain(ctx, err)
	}
	state.Only(f.Wanted)
	state.Unpaced()
	for group := from; group < to && err == nil; group++ {
		var block []byte
		if block, err = state.Group(ctx, group); err == nil && block != nil {
			err = yield(block)
		}
	}
	return errors.Join(err, state.Close())
}
