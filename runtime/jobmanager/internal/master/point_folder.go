package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// pointFoldRetry is the pause after a failed fold of a point, which may have read all its files.
const pointFoldRetry = time.Minute

// pointFolder compacts the restore points that are much larger than their live data, one at a time and
// in the background. A point keeps its number, its expiry and its content.
type pointFolder struct {
	*core
	keeper *keeper
	stored *storedBytes

	folding bool
	folded  *foldedPoint         // awaits its place in the record
	retries map[string]time.Time // after a failure, by Point.File
	looked  pointsSize           // when no point was worth a fold
}

// pointsSize changes if a point may have become wasteful.
type pointsSize struct {
	sequence uint64
	bytes    int64
}

type foldedPoint struct {
	old, next registry.Point
	log       *checkpoint.Log // of the term that wrote next
	release   func()
}

// current returns the record's entry for the old point, or nil if the fold is obsolete.
func (f *foldedPoint) current(s *jobstore.Store) *registry.Point {
	if p := s.Record().Point(f.old.Checkpoint); p != nil && p.File == f.old.File && s.Log() == f.log {
		return p
	}
	return nil
}

// advanceFolds follows storedBytes.count.
func (f *pointFolder) advanceFolds(ctx context.Context) error {
	r, m, s := f.store.Record(), f.store.Manifest(), f.stored
	if f.folded != nil {
		return f.keeper.retryPoints(f.replace(ctx))
	}
	size := pointsSize{s.measured, s.inPoints}
	if f.folding || size == f.looked || len(r.Points) == 0 || s.measured != r.Sequence || s.counted != m || !f.allowed() || f.keeper.epochs.sweeper.Workspaces.Count() > 0 {
		return nil
	}
	f.looked = size
	if job := &f.store.Version().Job; !rules.PointsGiveWay.In(job) && !f.env.Quotas.LimitsStorage(job.Namespace) {
		return nil
	}
	for _, p := range points.Wasteful(r.Points, s.layouts, m, f.env.Quotas.Excess(f.store.Version().Job.Namespace) > 0) {
		f.looked = pointsSize{}
		if f.alarm.reached(f.retries[p.File]) {
			return f.keeper.retryPoints(f.fold(ctx, p))
		}
	}
	return nil
}

func (f *pointFolder) allowed() bool {
	return f.gate.allows(lifecycle.OpUpkeep) && f.alarm.reached(f.keeper.notBefore)
}

func (f *pointFolder) fold(ctx context.Context, old registry.Point) error {
	files, closeFiles, err := f.driver.openWorkspace(ctx)
	if err != nil {
		return err
	}
	log := f.store.Log()
	f.folding = true
	f.env.Background.Go(func() error {
		var next registry.Point
		release := closeFiles
		c, unpin, err := f.handle.OpenPoint(ctx, old.Checkpoint)
		if err == nil {
			release = func() { closeFiles(); unpin() }                         // a purge waits for the pin, and so for the new file too
			next, err = c.Fold(f.env.Memory.ChargeToProcess(ctx), files, &old) // it frees storage, like a task's fold
		}
		f.handle.post(func(context.Context, *master) error {
			f.folding, f.folded = false, &foldedPoint{old, next, log, release}
			if err != nil && f.folded.current(f.store) != nil {
				f.handle.log.Warn("cannot compact a restore point; retrying later", "checkpoint", old.Checkpoint, "err", err)
				f.retries[old.File] = time.Now().Add(pointFoldRetry)
			}
			if err != nil {
				f.finish()
			}
			return nil
		})
		return nil
	})
	return nil
}

// replace lists the folded point, unless the old one has been deleted or replaced meanwhile. It waits for
// other workspaces, because a purge has one while it replaces the points.
func (f *pointFolder) replace(ctx context.Context) error {
	p := f.folded.current(f.store)
	if p == nil {
		f.finish()
		return nil
	}
	if !f.allowed() || f.keeper.epochs.sweeper.Workspaces.Count() > 1 {
		return nil
	}
	next := *p
	next.File, next.Bytes, next.Borrows = f.folded.next.File, f.folded.next.Bytes, f.folded.next.Borrows
	err := f.keeper.savePoints(ctx, func(r *registry.Record) { r.Points = points.With(r.Points, next) })
	if err == nil {
		f.finish()
	}
	return err
}

// finish lets a sweep delete the files that no point needs.
func (f *pointFolder) finish() {
	f.folded.release()
	f.folded, f.keeper.unswept = nil, true
	f.handle.post(func(context.Context, *master) error { return nil }) // the keeper needs a turn
}
