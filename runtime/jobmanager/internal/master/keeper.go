package master

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// keeper creates and expires a job's restore points. A point's file is written in the background,
// and the record then lists it.
type keeper struct {
	*core
	epochs *checkpointer

	writing   bool
	unswept   bool      // a point has been removed since the last sweep
	notBefore time.Time // after a failure
}

// hasRun reports whether a manifest holds a checkpoint that tasks of the job have used.
func hasRun(m *checkpoint.Manifest) bool { return m != nil && m.Attempt > 0 && len(m.Snapshots) > 0 }

// needsPoint reports whether next replaces a version whose last state must become a restore point.
func (k *keeper) needsPoint(next *checkpoint.Manifest) bool {
	r, m := k.store.Record(), k.store.Manifest()
	old := r.Version(m.Version)
	return old != nil && !sameProgram(old, r.Version(next.Version)) && m.Restored == next.Restored &&
		hasRun(m) && !old.TakenBack && old.Shadow == nil && !k.store.Version().Job.RestorePoints.Disabled
}

// advancePoints creates and expires restore points after each turn.
func (k *keeper) advancePoints(ctx context.Context) error {
	r, m := k.store.Record(), k.store.Manifest()
	if k.writing || !k.gate.allows(lifecycle.OpUpkeep) || k.store.Version().Shadow != nil || !k.alarm.reached(k.notBefore) {
		return nil
	}
	if next := r.NextUnkept(m); next != nil {
		return k.retryPoints(k.keepLater(ctx, *next))
	}
	policy, outdated := k.store.Version().Job.PointPolicy(), r.Restoring != nil
	if at, due := points.Due(r.Points, policy, m); due && r.Point(m.Number) == nil && r.Version(m.Version) != nil && k.alarm.reached(at) &&
		k.env.Quotas.CheckStorage(k.store.Version().Job.Namespace, 0) == nil {
		return k.retryPoints(k.keepLater(ctx, registry.Unkept{Checkpoint: m.Number, Version: m.Version, Reason: registry.Scheduled}))
	}
	for i := range r.Points {
		at, expires := points.Expiry(r.Points, i, policy)
		outdated = outdated || expires && k.alarm.reached(at)
	}
	if outdated {
		if err := k.savePoints(ctx, func(*registry.Record) {}); err != nil {
			return k.retryPoints(err)
		}
	}
	if _, claimed := k.store.Claimed(); k.unswept && claimed && !k.epochs.sweeper.Busy() {
		k.unswept = false
		k.epochs.sweep(ctx)
	} else if k.unswept {
		k.alarm.wakeBy(time.Now().Add(retryDelay))
	}
	return nil
}

// retryPoints keeps a failure from affecting the job.
func (k *keeper) retryPoints(err error) error {
	if err != nil {
		k.handle.log.Warn("cannot update the restore points; retrying", "err", err)
		k.notBefore = time.Now().Add(retryDelay)
		k.alarm.wakeBy(k.notBefore)
	}
	return ifOvertaken(err)
}

// savePoints saves a change to the points. None expires while a restore may need it.
func (k *keeper) savePoints(ctx context.Context, change func(*registry.Record)) error {
	// A point must not outlive its manifest, whose number would be used again.
	if err := k.store.Sync(ctx); err != nil {
		return err
	}
	r := *k.store.Record()
	change(&r)
	if k.gate.allows(lifecycle.OpUpkeep) {
		r.Points, r.Restoring = points.Prune(r.Points, k.store.Version().Job.PointPolicy(), time.Now()), nil
	}
	removed := func(p registry.Point) bool { return r.Point(p.Checkpoint) == nil }
	k.unswept = k.unswept || slices.ContainsFunc(k.store.Record().Points, removed)
	return k.driver.save(ctx, &r)
}

// keepLater starts to write a point for the latest manifest, or for one that sweeps spare.
func (k *keeper) keepLater(ctx context.Context, of registry.Unkept) error {
	files, release, err := k.driver.openWorkspace(ctx)
	if err != nil {
		return err
	}
	log, pinned, version := k.store.Log(), new(*k.store.Manifest()), k.store.Record().Version(of.Version)
	k.writing, k.pinned[pinned] = true, true
	policy, committed := k.store.Version().Job.PointPolicy(), true
	write := func() (p registry.Point, err error) {
		m := pinned
		if version == nil {
			return p, fmt.Errorf("version %d: %w", of.Version, checkpoint.ErrNotExist)
		}
		if m.Number != of.Checkpoint {
			if m, err = log.Get(ctx, of.Checkpoint); err != nil {
				return p, err
			}
		}
		if of.Reason == registry.Result {
			committed = m.Time.Equal(of.Time)
			if !committed || policy.Disabled || m.Restored != pinned.Restored { // a later restore has changed the state names
				return p, nil
			}
		}
		return points.Of(*m, version).Write(ctx, files.Storage, files.NextName(), of.Reason)
	}
	k.env.Background.Go(func() error {
		p, err := write()
		k.handle.post(func(ctx context.Context, _ *master) error {
			defer release()
			defer delete(k.pinned, pinned)
			k.writing = false
			if k.store.Log() != log || k.store.Manifest() == nil || err != nil && !unreadable(err) {
				return k.retryPoints(err)
			}
			return k.retryPoints(k.savePoints(ctx, func(r *registry.Record) {
				r.MarkKept(of, committed)
				if err != nil {
					k.handle.log.Error("cannot keep a restore point", "checkpoint", of.Checkpoint, "err", err)
				} else if of.Reason == registry.BeforeDeployment || p.File != "" && r.Point(p.Checkpoint) == nil {
					r.Points = points.Add(r.Points, p, policy)
				}
			}))
		})
		return nil
	})
	return nil
}

// keepNow makes a checkpoint a restore point, or renews the one that it has.
func (k *keeper) keepNow(ctx context.Context, c *points.Content, reason string) error {
	add := func(p registry.Point) error {
		return k.savePoints(ctx, func(r *registry.Record) { r.Points = points.Add(r.Points, p, k.store.Version().Job.PointPolicy()) })
	}
	if old := k.store.Record().Point(c.Manifest.Number); old != nil && (old.Reason == registry.BeforeDeployment || old.Reason != registry.Scheduled && reason == registry.BeforeEdit) {
		renewed := *old
		renewed.KeptAt, renewed.Held = time.Now(), reason == registry.Requested
		return add(renewed)
	}
	files, release, err := k.driver.openWorkspace(ctx)
	if err != nil {
		return err
	}
	defer release()
	p, err := c.Write(ctx, files.Storage, files.NextName(), reason)
	if err != nil {
		return err
	}
	return add(p)
}

// OpenPoint reads a restore point, and keeps its files until release is called.
func (h *Handle) OpenPoint(ctx context.Context, number uint64) (_ *points.Content, release func(), _ error) {
	for p := h.record.Load().Point(number); p != nil; {
		c, release, err := h.openPoint(ctx, p)
		now := h.record.Load().Point(number) // a fold or a purge may have replaced it
		if err == nil || now != nil && now.File == p.File {
			return c, release, err
		}
		p = now
	}
	return nil, nil, unknownPoint(h.Name, number)
}

func (h *Handle) openPoint(ctx context.Context, p *registry.Point) (_ *points.Content, release func(), _ error) {
	number := p.Checkpoint
	c, err := points.Read(ctx, h.env.Storage, p)
	if err != nil {
		return nil, nil, err
	}
	_, release, err = h.pinAfter(ctx, c.Manifest, func(j *master) error {
		if now := j.store.Record().Point(number); now == nil || now.File != p.File {
			return unknownPoint(h.Name, number)
		}
		return nil
	})
	return c, release, err
}

func unknownPoint(job string, number uint64) error {
	return status.Error(status.NotFound, "unknown-checkpoint", "no such restore point",
		fmt.Sprintf("job %s has no restore point %d; see weir restore-points list %[1]s", job, number))
}
