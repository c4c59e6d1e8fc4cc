package master

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// keeper is the state of the work on a job's restore points. A point's file is written in the
// background, and the record then lists it.
type keeper struct {
	writing   bool
	unswept   bool      // a point has been removed since the last sweep
	notBefore time.Time // after a failure
}

// hasRun reports whether a manifest holds a checkpoint that tasks of the job have used.
func hasRun(m *checkpoint.Manifest) bool { return m != nil && m.Attempt > 0 && len(m.Snapshots) > 0 }

// replacedVersions returns Manifest.Replaced for the next manifest. So a deployment needs no write
// of its own for its restore point, and a crash cannot lose it.
func replacedVersions(s *jobstore.Store, next *checkpoint.Manifest) []checkpoint.Replaced {
	r, m := s.Record(), s.Manifest()
	pending := slices.DeleteFunc(slices.Clone(m.Replaced), func(p checkpoint.Replaced) bool { return p.Checkpoint <= r.PointsThrough })
	old := r.Version(m.Version)
	switch {
	case old == nil || sameProgram(old, r.Version(next.Version)) || m.Restored != next.Restored:
	case !hasRun(m) || old.TakenBack || old.Shadow != nil || s.Version().Job.RestorePoints.Disabled:
	case next.Epoch: // the modules were swapped at its barrier
		pending = append(pending, checkpoint.Replaced{Checkpoint: next.Number, Version: m.Version})
	default:
		pending = append(pending, checkpoint.Replaced{Checkpoint: m.Number, Version: m.Version})
	}
	return pending
}

// advancePoints creates and expires restore points after each turn.
func (j *master) advancePoints(ctx context.Context) error {
	k, r, m := &j.keeper, j.store.Record(), j.store.Manifest()
	if k.writing || !j.gate.allows(lifecycle.OpUpkeep) || j.store.Version().Shadow != nil || !j.reached(k.notBefore) {
		return nil
	}
	if next := r.NextUnkept(m); next != nil {
		return j.retryPoints(j.keepLater(ctx, *next))
	}
	policy, outdated := j.store.Version().Job.PointPolicy(), r.Restoring != nil
	if at, due := points.Due(r.Points, policy, m); due && r.Point(m.Number) == nil && r.Version(m.Version) != nil && j.reached(at) {
		return j.retryPoints(j.keepLater(ctx, registry.Unkept{Checkpoint: m.Number, Version: m.Version, Reason: registry.Scheduled}))
	}
	for i := range r.Points {
		at, expires := points.Expiry(r.Points, i, policy)
		outdated = outdated || expires && j.reached(at)
	}
	if outdated {
		if err := j.savePoints(ctx, func(*registry.Record) {}); err != nil {
			return j.retryPoints(err)
		}
	}
	if _, claimed := j.store.Claimed(); k.unswept && claimed && !j.epochs.sweeper.Busy() {
		k.unswept = false
		j.epochs.sweep(ctx)
	} else if k.unswept {
		j.alarm.wakeBy(time.Now().Add(retryDelay))
	}
	return nil
}

// reached reports whether a time has come, and otherwise sets the alarm.
func (j *master) reached(at time.Time) bool {
	if time.Now().Before(at) {
		j.alarm.wakeBy(at)
		return false
	}
	return true
}

// retryPoints keeps a failure from affecting the job.
func (j *master) retryPoints(err error) error {
	if err != nil {
		j.log.Warn("cannot update the restore points; retrying", "err", err)
		j.keeper.notBefore = time.Now().Add(retryDelay)
		j.alarm.wakeBy(j.keeper.notBefore)
	}
	return ifOvertaken(err)
}

// savePoints saves a change to the points. None expires while a restore may need it.
func (j *master) savePoints(ctx context.Context, change func(*registry.Record)) error {
	// A point must not outlive its manifest, whose number would be used again.
	if err := j.store.Sync(ctx); err != nil {
		return err
	}
	r := *j.store.Record()
	change(&r)
	if j.gate.allows(lifecycle.OpUpkeep) {
		r.Points, r.Restoring = points.Prune(r.Points, j.store.Version().Job.PointPolicy(), time.Now()), nil
	}
	removed := func(p registry.Point) bool { return r.Point(p.Checkpoint) == nil }
	j.keeper.unswept = j.keeper.unswept || slices.ContainsFunc(j.store.Record().Points, removed)
	return j.save(ctx, &r)
}

// keepLater starts to write a point for the latest manifest, or for one that sweeps spare.
func (j *master) keepLater(ctx context.Context, of registry.Unkept) error {
	files, release, err := j.openWorkspace(ctx)
	if err != nil {
		return err
	}
	log, pinned, version := j.store.Log(), new(*j.store.Manifest()), j.store.Record().Version(of.Version)
	j.keeper.writing, j.pinned[pinned] = true, true
	policy, committed := j.store.Version().Job.PointPolicy(), true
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
	j.env.Background.Go(func() error {
		p, err := write()
		j.handle.post(func(ctx context.Context, j *master) error {
			defer release()
			defer delete(j.pinned, pinned)
			j.keeper.writing = false
			if j.store.Log() != log || j.store.Manifest() == nil || err != nil && !unreadable(err) {
				return j.retryPoints(err)
			}
			return j.retryPoints(j.savePoints(ctx, func(r *registry.Record) {
				r.MarkKept(of, committed)
				if err != nil {
					j.log.Error("cannot keep a restore point", "checkpoint", of.Checkpoint, "err", err)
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
func (j *master) keepNow(ctx context.Context, c *points.Content, reason string) error {
	add := func(p registry.Point) error {
		return j.savePoints(ctx, func(r *registry.Record) { r.Points = points.Add(r.Points, p, j.store.Version().Job.PointPolicy()) })
	}
	if old := j.store.Record().Point(c.Manifest.Number); old != nil && (old.Reason == registry.BeforeDeployment || old.Reason != registry.Scheduled && reason == registry.BeforeEdit) {
		renewed := *old
		renewed.KeptAt, renewed.Held = time.Now(), reason == registry.Requested
		return add(renewed)
	}
	files, release, err := j.openWorkspace(ctx)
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
	p := h.record.Load().Point(number)
	if p == nil {
		return nil, nil, unknownPoint(h.Name, number)
	}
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
