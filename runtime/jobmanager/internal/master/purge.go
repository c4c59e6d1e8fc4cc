package master

import (
	"context"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// PointsBefore returns the job's record, or nil if it may still gain a point before a checkpoint.
func (h *Handle) PointsBefore(ctx context.Context, number uint64) (*registry.Record, error) {
	return ask(ctx, h, func(j *master) (*registry.Record, error) {
		r, m := j.store.Record(), j.store.Manifest()
		next := r.NextUnkept(m)
		if m == nil || j.keeper.writing || r.AwaitsRestore(m) || next != nil && next.Checkpoint < number {
			return nil, nil
		}
		return new(*r), nil
	})
}

// ReplacePoint replaces the restore point in a file with another of the same checkpoint.
func (h *Handle) ReplacePoint(ctx context.Context, file string, next registry.Point) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		switch old := j.store.Record().Point(next.Checkpoint); {
		case old == nil:
			return unknownPoint(h.Name, next.Checkpoint)
		case old.File != file || j.store.Manifest() == nil:
			return errors.New("the job has changed meanwhile")
		default:
			next.Expires, next.Held = old.Expires, old.Held
		}
		return j.keeper.savePoints(ctx, func(r *registry.Record) { r.Points = points.With(r.Points, next) })
	})
}

// SweepBefore deletes the checkpoints before a number, whatever the job retains, and the files that
// nothing uses. It does nothing if the job cannot be swept now.
func (h *Handle) SweepBefore(ctx context.Context, number uint64) error {
	done := make(chan error, 1)
	err := h.change(ctx, func(ctx context.Context, j *master) error {
		if _, claimed := j.store.Claimed(); !claimed || !j.gate.allows(lifecycle.OpUpkeep) || j.epochs.sweeper.Busy() {
			done <- nil
			return nil
		}
		sweep := j.epochs.planSweep(functions.Checkpoints{Retain: int(j.store.Manifest().Number-number) + 1})
		j.env.Background.Go(func() error { done <- sweep(ctx); return nil })
		return nil
	})
	if err != nil {
		return err
	}
	failed, err := reply(ctx, h, done)
	h.Lookups.Close() // an open file keeps its bytes
	return errors.Join(err, failed)
}
