package master

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erase"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/replays"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// RestoreCheck gets the job's record, its last manifest or nil, and the version to restore.
type RestoreCheck func(*registry.Record, *checkpoint.Manifest, *registry.Version) error

// Restore deploys the version of a restore point together with its state and input positions. The
// state that it replaces becomes a restore point too. check may refuse the record, or adjust the
// version. If the version fails to start, both the version and the state are reverted.
func (h *Handle) Restore(ctx context.Context, restore *registry.Restore, request *conditional.Request, check RestoreCheck) (api.DeployedView, error) {
	checkpoint := restore.Checkpoint
	point, release, err := h.OpenPoint(ctx, checkpoint)
	if err != nil {
		return api.DeployedView{}, err
	}
	defer release()
	defer h.MakeRoom(ctx, &point.Version.Job)()
	done := make(chan changed, 1)
	h.post(func(ctx context.Context, j *master) error {
		r, target, current := j.store.Record(), point.Version, *j.store.Version()
		// States have the names that they had then, even if they were dropped or migrated since.
		target.Dictionary, current.Dictionary = r.Dictionary().Without(&target.Dictionary), *r.Dictionary()
		feature := wire.FeatureRestore
		if restore.Input != nil {
			feature = wire.FeatureRestoreReport
		}
		if restore.Moved != nil { // the newest of the three
			feature = wire.FeatureMove
		}
		err := cmp.Or(request.Check(r.ETag()), j.env.checkUpgraded(feature), check(r, j.store.Manifest(), &target))
		if r.Point(checkpoint) == nil {
			err = unknownPoint(h.Name, checkpoint)
		}
		if err != nil {
			done <- changed{err: err}
			return nil
		}
		restore.Replaces = &current
		if m := j.store.Manifest(); m != nil && r.AwaitsRestore(m) {
			restore.Replaces = r.Restoring.Replaces
		}
		return j.advance(ctx, j.rollout.deploy(&target, restore, api.DeployedView{Version: target.Number}, request, done))
	})
	return h.await(ctx, done)
}

// applyRestore carries out the restore in the record, unless a manifest has it already.
func (w *rewriter) applyRestore(ctx context.Context) error {
	r, m := w.store.Record(), w.store.Manifest()
	if m == nil || !r.AwaitsRestore(m) {
		return nil
	}
	restore := r.Restoring
	if restore.Replaces != nil {
		if err := w.keeper.keepNow(ctx, points.Of(*m, restore.Replaces), registry.BeforeRestore); err != nil {
			return err
		}
		if c := w.rollout.change; c != nil {
			c.undo = m.Number
		}
	}
	point, err := points.Read(ctx, w.env.Storage, r.Point(restore.Checkpoint))
	if err != nil {
		return err
	}
	back := registry.Return{From: m.Number, To: restore.Checkpoint}
	if restore.Input != nil {
		back.Skips = slices.DeleteFunc(slices.Clone(restore.Input.Skips), func(s inputlog.Skip) bool { return s.Through != 0 })
	}
	if err := w.keeper.recordReturn(ctx, back); err != nil {
		return err
	}
	detail := fmt.Sprintf("returned to restore point %d", restore.Checkpoint)
	return cmp.Or(w.commitRewrite(ctx, Rewrite{detail, func(ctx context.Context, e *rewrite.Edit) error {
		e.ReturnTo(point.Manifest, restore.ID)
		if moved := restore.Moved; moved != nil {
			if err := e.MovePositions(ctx, moved.Ingresses, moved.Positions); err != nil {
				return err
			}
		}
		if err := e.ContinueLetters(ctx, m); err != nil {
			return err
		}
		if err := w.keeper.recordRewrite(ctx, e.Manifest, restore.Checkpoint); err != nil {
			return err
		}
		e.Manifest.Version = r.Current
		facts.NewCode(e.Manifest, &point.Version.Job, &w.store.Version().Job, w.store.Version().Withdraws...) // a deployment may have overtaken the restore
		if err := erase.Repeat(ctx, e, m, restore); err != nil || restore.Input == nil {
			return err
		}
		return (&replays.Selection{Choice: *restore.Input, Storage: e.Storage, Point: point.Manifest, Latest: m, Names: e.Dictionary}).Apply(ctx, e)
	}}))
}

// revertedRestore returns the restore that a record needs after c has been reverted.
func (c *change) revertedRestore(s *jobstore.Store) *registry.Restore {
	if c.restore == nil || c.undo == 0 {
		return c.before.Restoring
	}
	return &registry.Restore{ID: s.Record().Sequence + 1, Checkpoint: c.undo}
}
