package jobmanager

import (
	"context"
	"fmt"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// snapshotReader opens the committed state of jobs, in checkpoints or savepoints. It keeps the files
// from being deleted while they are read, and all reads share one bounded pool. It never involves
// the tasks, so it also works for stopped jobs.
type snapshotReader struct {
	pool       *statequery.Pool
	savepoints savepointOpener
}

// savepointOpener locks a complete savepoint for reading.
type savepointOpener interface {
	Open(ctx context.Context, name string) (s *checkpoint.Savepoint, release func(), err error)
}

// newSnapshotReader returns a reader of a storage.
func newSnapshotReader(storage checkpoint.Storage, savepoints savepointOpener) *snapshotReader {
	return &snapshotReader{pool: statequery.NewPool(storage), savepoints: savepoints}
}

// cut is committed state whose files are kept until Release is called.
type cut struct {
	statequery.Snapshot
	release func()
}

// cut opens a checkpoint by number, a savepoint by name, or the last checkpoint if at is empty.
func (r *snapshotReader) cut(ctx context.Context, h *master.Handle, at string) (*cut, error) {
	number, err := strconv.ParseUint(at, 10, 64)
	if at != "" && err != nil {
		return r.savedCut(ctx, h, at)
	}
	c := &cut{Snapshot: statequery.Snapshot{Pool: r.pool, Windows: jobspec.Windows(h.Spec())}}
	if at == "" {
		c.Lookups = h.Lookups
		c.Manifest, c.Dictionary, c.release, err = h.PinLatest(ctx)
		return c, err
	}
	var log *checkpoint.Log
	if log, c.Manifest, err = kept(ctx, h, number); err != nil {
		return nil, err
	}
	c.Missing = func(ctx context.Context, err error) error { return swept(ctx, log, h.Name, number, err) }
	c.Dictionary, c.release, err = h.Pin(ctx, c.Manifest)
	return c, err
}

// savedCut opens a savepoint of the job, or the one that it was started from.
func (r *snapshotReader) savedCut(ctx context.Context, h *master.Handle, name string) (*cut, error) {
	s, release, err := r.savepoints.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	names, err := related(ctx, h, s)
	if err != nil {
		release()
		return nil, err
	}
	return &cut{Snapshot: statequery.Snapshot{Pool: r.pool, Manifest: s.Manifest(), Dictionary: names, Windows: jobspec.Windows(h.Spec())}, release: release}, nil
}

// related returns the current names of a savepoint's states. It refuses a savepoint whose state IDs
// or key groups differ from the job's.
func related(ctx context.Context, h *master.Handle, s *checkpoint.Savepoint) (names functions.Dictionary, err error) {
	info, err := h.Inspect(ctx)
	if err != nil {
		return names, err
	}
	names, same := info.Record.Dictionary().Rename(&s.Dictionary)
	if same && s.KeyGroups == info.Version.Job.KeyGroups {
		return names, nil
	}
	return names, status.Error(status.Conflict, "savepoint-of-another-job", "the savepoint belongs to another job", fmt.Sprintf(
		"savepoint %s belongs to job %s; job %s can read only its own savepoints and the one it was started from", s.Name, s.Job, h.Name))
}

// committedState reads the state of a key out of the storage, unless its task knows the same.
func (m *Manager) committedState(ctx context.Context, h *master.Handle, function functions.TypeName, key string, specs []functions.StateSpec, at string) (StateView, error) {
	if at == "" {
		if view, known := knownState(ctx, h, wire.Query{Function: function, Key: []byte(key)}); known {
			return view, nil
		}
	}
	c, err := m.snapshots.cut(ctx, h, at)
	if err != nil {
		return StateView{}, err
	}
	defer c.release()
	view := StateView{Function: function.String(), Key: key, KeyBytes: statequery.BinaryKey(key), Checkpoint: c.Manifest.Number, Age: statequery.AgeMillis(c.Manifest.Time)}
	view.States, err = c.Get(ctx, function, specs, key)
	return view, err
}
