package jobmanager

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

const (
	// migratedTogether bounds the keys of one message that has them migrated: each is a call of the function, and they come before others.
	migratedTogether = 1000
	// migrating is how many such messages wait for their commits at once. Records and calls wait behind them: with a fixed checkpoint
	// interval, which each of them takes, there are more.
	migrating       = 8
	migratingSlowly = 64
)

// MigratedState tells what became of the values that a function moves.
type MigratedState struct {
	Function string `json:"function"`
	Keys     int    `json:"keys" doc:"Number of keys migrated."`
	Left     int    `json:"left" doc:"Number of keys not migrated, because the migration failed (see the log) or the key is blocked by a failed message."`
}

// MigrateState has a function move the state of all keys to what it is in the running version, as a call of each would. Calls go on meanwhile. It may be
// asked for again when it did not come to its end.
func (m *Manager) MigrateState(ctx context.Context, name string, function functions.TypeName, by string) (MigratedState, error) {
	migrated := MigratedState{Function: function.String()}
	h, err := m.jobs.Find(name)
	if err != nil {
		return migrated, err
	}
	atOnce := migrating
	if h.Spec().Checkpoints.Interval > 0 {
		atOnce = migratingSlowly
	}
	moves, err := h.Migrations(ctx, function)
	if err != nil {
		return migrated, err
	}
	if err := h.RecordEdit(ctx, Event{Kind: eventlog.StateMigrated, Detail: fmt.Sprintf("all keys of %s, requested by %s", function, by)}); err != nil {
		return migrated, err
	}
	before := 0
	err = askOwners(ctx, h, atOnce, func(ctx context.Context, ask func(*wire.Query)) (err error) {
		before, err = m.unmoved(ctx, h, function, moves, func(keys [][]byte) {
			ask(&wire.Query{Function: function, Key: keys[0], Migrate: keys})
		})
		return err
	})
	if err != nil {
		return migrated, err
	}
	migrated.Left, err = m.unmoved(ctx, h, function, moves, func([][]byte) {})
	migrated.Keys = max(before-migrated.Left, 0)
	return migrated, err
}

// unmoved counts the keys that have a value in one of the states that a function moves, as of the last checkpoint, and yields them, those of one key group at
// a time.
func (m *Manager) unmoved(ctx context.Context, h *master.Handle, function functions.TypeName, moves []string, yield func(keys [][]byte)) (count int, err error) {
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return 0, err
	}
	defer c.Release()
	err = c.KeysWith(ctx, function, moves, func(keys [][]byte) {
		count += len(keys)
		for some := range slices.Chunk(keys, migratedTogether) {
			yield(some)
		}
	})
	return count, err
}
