// Package statequery reads keyed state from checkpoint and savepoint files: single keys, key lists,
// counts and diffs. It does not involve the job's tasks.
package statequery

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// stateScans limits concurrent full scans. Each holds a key group in memory and uses 25% of a
	// core.
	stateScans = 4
	// stateLookups limits single-key reads separately, so that they do not queue behind scans.
	stateLookups = 4
)

// Pool limits concurrent reads of a storage, with a share for each namespace.
type Pool struct {
	storage        checkpoint.Storage
	scans, lookups *share.Pool
}

// NewPool returns a Pool for storage.
func NewPool(storage checkpoint.Storage) *Pool {
	return &Pool{storage: storage, scans: share.NewPool(stateScans, 0), lookups: share.NewPool(stateLookups, 0)}
}

// Snapshot is the immutable state of a job in one checkpoint or savepoint. The caller keeps its
// files from being deleted while it is in use.
type Snapshot struct {
	Pool       *Pool
	Namespace  string // whose share of Pool the reads use
	Manifest   *checkpoint.Manifest
	Dictionary functions.Dictionary
	// Windows, if set, lets Diff show the bounds of windows.
	Windows map[functions.TypeName]*functions.Windows
	// Lookups, if set, caches open files for reads of one key group.
	Lookups *checkpoint.Lookups
	// Missing, if set, replaces the error for a file that does not exist.
	Missing func(context.Context, error) error
}

// errStop ends a scan early, without an error.
var errStop = errors.New("stop the scan")

// Scan calls yield with the selected entries of each key group, or only of the group of f.Owner. It
// waits for room in the Pool, and uses 25% of a core.
func (c *Snapshot) Scan(ctx context.Context, f stored.Filter, yield func(stored.Group) error) error {
	from, to := c.groupsOf(f.Owner)
	return c.scanRange(ctx, from, to, f, yield)
}

// scanRange is Scan for the key groups [from, to), which wrap around after the last group.
func (c *Snapshot) scanRange(ctx context.Context, from, to functions.KeyGroup, f stored.Filter, yield func(stored.Group) error) error {
	turn := c.Pool.scans
	if to-from == 1 {
		turn = c.Pool.lookups
	}
	holder := share.Holder{Namespace: c.Namespace}
	if err := turn.Wait(ctx, holder); err != nil {
		return err
	}
	defer turn.Release(holder, 0)
	state, err := c.open(ctx, from, to, loading.Cutoff(c.Manifest, time.Now().UnixMilli()))
	if err != nil {
		return c.explain(ctx, err)
	}
	return errors.Join(c.read(ctx, state, from, to, f, yield), state.Close())
}

// ScanUnpaced is Scan at full speed and outside the Pool, so callers must limit themselves. It omits
// the entries that have expired by now, in Unix ms.
func (c *Snapshot) ScanUnpaced(ctx context.Context, f stored.Filter, now int64, yield func(stored.Group) error) error {
	from, to := c.groupsOf(f.Owner)
	state, err := c.open(ctx, from, to, now)
	if err != nil {
		return c.explain(ctx, err)
	}
	state.Unpaced()
	return errors.Join(c.read(ctx, state, from, to, f, yield), state.Close())
}

// groupsOf returns the range with the key group of a key, or with all groups if the key is nil.
func (c *Snapshot) groupsOf(key []byte) (from, to functions.KeyGroup) {
	if key == nil {
		return 0, functions.KeyGroup(c.Manifest.KeyGroups)
	}
	from = functions.GroupOf(functions.Hash(key), c.Manifest.KeyGroups)
	return from, from + 1
}

func (c *Snapshot) read(ctx context.Context, state *checkpoint.State, from, to functions.KeyGroup, f stored.Filter, yield func(stored.Group) error) (err error) {
	reader := stored.NewReader(&c.Dictionary, f)
	if !f.All() {
		state.Only(reader.Wanted)
	}
	for group := from; group < to && err == nil; group++ {
		var block []byte
		if block, err = state.Group(ctx, functions.GroupOf(uint64(group), c.Manifest.KeyGroups)); err == nil {
			err = reader.Read(block, yield)
		}
	}
	if errors.Is(err, errStop) {
		return nil
	}
	return err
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
