package taskmanager

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// resumer is a backend that keeps key groups on this host beyond its own end and that of the process, as of some checkpoint. See statestore/disk.
type resumer interface {
	// Follow says whose state it is, and in which attempt; before any other call.
	Follow(job string, origin int64)
	// Folding tells, from any goroutine, up to which checkpoint changes are about to be of no use to what it keeps.
	Folding(checkpoint uint64)
	// Resume takes a key group as it was kept, if that is usable, and returns the checkpoint from which on changes are to be loaded, or 0. It is called
	// as Load is, and ahead of it.
	Resume(group functions.KeyGroup, usable func(statestore.Point) bool) (since uint64, err error)
	// Holds says whether a key group has entries of a state. It is called as Load is, and so may Each be.
	Holds(group functions.KeyGroup, state uint16) bool
}

// follow tells backends that keep state where the attempt begins.
func (w *worker) follow(m *checkpoint.Manifest) {
	for _, t := range w.local {
		if r, ok := t.state.Backend.(resumer); ok && len(m.Origins) > 0 {
			r.Follow(w.attempt.Job, m.Origins[len(m.Origins)-1].ID)
		}
	}
	w.tellFolded(checkpoint.Latest(m.Bases))
}

func (w *worker) tellFolded(number uint64) {
	for _, t := range w.local {
		if r, ok := t.state.Backend.(resumer); ok {
			r.Folding(number)
		}
	}
}

// restore reads key groups as a manifest has them: of those that were read ahead, or that this host has kept, only what has changed since.
func (t *task) restore(ctx context.Context, m *checkpoint.Manifest, missing []groupRange, ahead map[functions.KeyGroup]uint64) error {
	var resumed atomic.Int64
	since := func(group functions.KeyGroup) (uint64, error) {
		if number, read := ahead[group]; read {
			return number, nil
		}
		number, err := t.resume(group, m)
		if number > 0 {
			resumed.Add(1)
		}
		return number, err
	}
	for _, r := range missing {
		if err := checkpoint.Resume(ctx, t.worker.config.Storage, m, r.from, r.to, since, t.load); err != nil {
			return err
		}
	}
	if n := resumed.Load(); n > 0 {
		t.scope.Log.Info("state resumed from this host's disk", "key_groups", n)
	}
	return nil
}

// resume takes a key group as this host has kept it. Alarms are not kept: one with delayed messages is looked through for these.
func (t *task) resume(group functions.KeyGroup, m *checkpoint.Manifest) (since uint64, err error) {
	r, ok := t.state.Backend.(resumer)
	if !ok {
		return 0, nil
	}
	if since, err = r.Resume(group, m.Continues); err != nil || !r.Holds(group, functions.DelayedState) {
		return since, err
	}
	var damaged error
	if err = t.state.Each(group, 0, func(e statestore.Entry) bool {
		if e.State == functions.DelayedState {
			damaged = t.timers.LoadEntry(group, &e)
		}
		return damaged == nil
	}); damaged != nil {
		return 0, fmt.Errorf("delayed messages of key group %d: %w", group, damaged)
	}
	return since, err
}
