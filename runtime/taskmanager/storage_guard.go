package taskmanager

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// storageGuard keeps an attempt from committing files that only this process can read. Every attempt
// begins with a new manifest, which no other storage has, not even a recent copy. A directory can
// also be unmounted at any time, so it is checked again after each write.
//
// After a failed check, the Manager offers no slots until the same check passes.
type storageGuard struct {
	config    *Config
	job       string          // UID; empty for the check of an idle process
	log       *checkpoint.Log // nil if job is empty
	committed atomic.Uint64   // the number of the latest known manifest
	fail      func(error)
	problem   atomic.Pointer[error] // the first ErrNotShared
}

func (g *storageGuard) check(ctx context.Context) (err error) {
	if !overNetwork(g.config.Storage) {
		err = g.config.CheckStorage(ctx)
	}
	if err == nil && g.log != nil {
		err = g.log.CheckShared(ctx, g.committed.Load())
	}
	if errors.Is(err, checkpoint.ErrNotShared) && g.problem.CompareAndSwap(nil, &err) && g.fail != nil {
		g.fail(err)
	}
	return err
}

// checkWritten confirms that a new file is in the shared storage.
func (g *storageGuard) checkWritten(ctx context.Context, name string) error {
	if g == nil || overNetwork(g.config.Storage) {
		return nil
	}
	if err := g.check(ctx); err != nil {
		return err
	}
	file, err := g.config.Storage.Open(ctx, name)
	if errors.Is(err, checkpoint.ErrNotExist) { // not wrapped, because a retry can succeed
		return fmt.Errorf("%s disappeared after it was written; check the mount of the checkpoint storage", name)
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// err returns the cause of a failed check. g may be nil.
func (g *storageGuard) err() error {
	if g == nil || g.problem.Load() == nil {
		return nil
	}
	return *g.problem.Load()
}

func (w *worker) guardStorage(d *wire.Deploy) {
	if c := &w.manager.config; c.CheckStorage != nil {
		w.storage.guard = &storageGuard{config: c, job: d.Attempt.Job, log: checkpoint.OpenLog(c.Storage, d.Prefix), fail: w.fail}
		w.storage.slow = func() { w.manager.health.slowWrites.Store(true) }
		w.storage.guard.committed.Store(d.Manifest.Number)
	}
}

// checkShared runs the guard's check as a call that may hang.
func (s *watchedStorage) checkShared(ctx context.Context) error {
	if s.guard == nil {
		return nil
	}
	s.calls.Add(1)
	defer s.calls.Add(-1)
	return s.guard.check(ctx)
}

// explain replaces an attempt's error if the storage is the cause. A file that is missing only here
// must not fail the job permanently.
func (s *watchedStorage) explain(ctx context.Context, err error) error {
	if failure(wire.Attempt{}, err).Fatal {
		_ = s.checkShared(ctx) // the guard keeps the result
	}
	if cause := s.guard.err(); cause != nil {
		return cause
	}
	return err
}

// StorageError returns an error while this TaskManager offers no slots because its checkpoint
// storage is not the JobManager's.
func (m *Manager) StorageError() error { return m.unshared.Load().err() }

// withdrawSlots records a failed check.
func (m *Manager) withdrawSlots(g *storageGuard) {
	if m.unshared.CompareAndSwap(nil, g) {
		m.log.Error("this TaskManager takes no tasks until its checkpoint storage is the JobManager's", "err", g.err())
	}
}

// checkShared detects a lost mount before a task arrives, and repeats a failed check.
func (m *Manager) checkShared(ctx context.Context) error {
	g := m.unshared.Load()
	if g == nil {
		g = &storageGuard{config: &m.config}
	}
	err := g.check(ctx)
	if errors.Is(err, checkpoint.ErrNotShared) {
		m.withdrawSlots(g)
	} else if err == nil && m.unshared.CompareAndSwap(g, nil) {
		m.log.Info("checkpoint storage is shared again")
	}
	return err
}
