// Package statequery reads keyed state from checkpoint and savepoint files: single keys, key lists,
// counts and diffs. It does not involve the job's tasks.
package statequery

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// stateScans limits concurrent full scans. Each holds a key group in memory and uses 25% of a
	// core.
	stateScans = 4
	// stateLookups limits single-key reads separately, so that they do not queue behind scans.
	stateLookups = 4
)

// Pool limits concurrent reads of a storage.
type Pool struct {
	storage        checkpoint.Storage
	scans, lookups chan struct{} // semaphores
}

// NewPool returns a Pool for storage.
func NewPool(storage checkpoint.Storage) *Pool {
	return &Pool{storage: storage, scans: make(chan struct{}, stateScans), lookups: make(chan struct{}, stateLookups)}
}

// Snapshot is the immutable state of a job in one checkpoint or savepoint. The caller keeps its
// files from being deleted while it is in use.
type Snapshot struct {
	Pool       *Pool
	Manifest   *checkpoint.Manifest
	Dictionary functions.Dictionary
	// Windows, if set, lets Diff show the bounds of windows.
	Windows map[functions.TypeName]*functions.Windows
	// Lookups, if set, caches open files for reads of one key group.
	Lookups *checkpoint.Lookups
	// Missing, if set, replaces the error for a file that does not exist.
	Missing func(context.Context, error) error
}

// Blocks calls yield with the state of each key group that has any, until it returns false. A block
// is valid only during the call.
func (c *Snapshot) Blocks(ctx context.Context, yield func(block []byte) (more bool, err error)) error {
	return c.scan(ctx, 0, functions.KeyGroup(c.Manifest.KeyGroups), nil, yield)
}

// scan is Blocks for the key groups [from, to) and the entries that wanted accepts (all, if nil).
func (c *Snapshot) scan(ctx context.Context, from, to functions.KeyGroup, wanted func(*statestore.Entry) bool, yield func(block []byte) (more bool, err error)) error {
	state, release, err := c.reserve(ctx, from, to)
	if err != nil {
		return err
	}
	state.Only(wanted)
	more := true
	for group := from; group < to && more && err == nil; group++ {
		var block []byte
		if block, err = state.Group(ctx, group); err == nil && block != nil {
			more, err = yield(block)
		}
	}
	return errors.Join(err, release())
}

// reserve waits for room in the pool, and then opens the key groups [from, to).
func (c *Snapshot) reserve(ctx context.Context, from, to functions.KeyGroup) (state *checkpoint.State, release func() error, err error) {
	turn := c.Pool.scans
	if to-from == 1 {
		turn = c.Pool.lookups
	}
	select {
	case turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	if state, err = c.open(ctx, from, to, time.Now().UnixMilli()); err != nil {
		<-turn
		return nil, nil, c.explain(ctx, err)
	}
	return state, func() error { <-turn; return state.Close() }, nil
}

// open opens the files of the key groups [from, to).
func (c *Snapshot) open(ctx context.Context, from, to functions.KeyGroup, now int64) (*checkpoint.State, error) {
	if c.Lookups != nil && to-from == 1 {
		return c.Lookups.Open(ctx, c.Manifest, from, now)
	}
	return checkpoint.OpenState(ctx, c.Pool.storage, c.Manifest, now)
}

func (c *Snapshot) explain(ctx context.Context, err error) error {
	if c.Missing == nil || !errors.Is(err, checkpoint.ErrNotExist) {
		return err
	}
	return c.Missing(ctx, err)
}
