package erasures

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// settleTimeout limits the wait for reads, savepoints and deployments that still use old files.
	settleTimeout = 30 * time.Second
	firstPoll     = 10 * time.Millisecond
)

// purge commits the erasure with filtered files, then replaces each older restore point, and then
// deletes the old files. The ledger guards the points in between, so any step may fail.
type purge struct {
	*erasure
	files *rewrite.Files
	old   []string        // the job's files at the erasure
	clean map[string]bool // files that the filtered checkpoints use
}

func (x *erasure) purge(ctx context.Context) error {
	files, release, err := x.job.Workspace(ctx)
	if err != nil {
		return err
	}
	defer release()
	p := &purge{erasure: x, files: files, clean: map[string]bool{}}
	m, names, unpin, err := x.job.PinLatest(ctx)
	if err != nil {
		return err
	}
	err = x.eraser.PreparePurge(ctx, files, *m, &names)
	unpin()
	if err == nil {
		x.result.Checkpoint, err = x.job.Rewrite(ctx, master.Rewrite{Detail: x.detail(), Apply: p.apply})
	}
	if err != nil {
		return err
	}
	failpoint.Hit("purge-committed")
	err = errors.Join(p.clearRedis(ctx), p.replacePoints(ctx))
	release()
	if err == nil {
		err = await(ctx, p.deleteOld)
	}
	if err != nil {
		return status.Error(status.Conflict, "purge-incomplete", "the keys are erased, but not purged",
			fmt.Sprintf("checkpoint %d has erased the keys, but older files remain: %v; run the command again", x.result.Checkpoint, err))
	}
	x.result.Purged = true
	return nil
}

// apply runs during the pause.
func (p *purge) apply(ctx context.Context, e *rewrite.Edit) (err error) {
	if p.old, err = p.Storage.List(ctx, registry.FilesPrefix(p.job.UID)); err != nil {
		return err
	}
	// Restore points may share a replacement after the checkpoint has dropped it, so all
	// replacements go to the workspace, which stays open.
	e.Files = p.files
	if err := p.erasure.apply(ctx, e); err != nil {
		return err
	}
	p.markClean(e.Manifest)
	if manifests.HasUnpublished(e.Manifest) || !e.Manifest.Sent && len(e.Job.Egresses) > 0 {
		p.result.Add("output", "", "committed output may be unpublished; purge again after the job has published it")
	}
	return nil
}

// clearRedis waits for the next attempt, which removes only the erased keys. If none starts, it
// removes all of the job's state, unless that may be another writer's.
func (p *purge) clearRedis(ctx context.Context) error {
	switch {
	case !p.usedBackend(functions.RedisState):
		return nil
	case p.Forget == nil:
		p.keptRedis = "this server has no --redis"
		return nil
	case p.job.Unconfirmed():
		p.keptRedis = "the original of this restored job may still use them"
		return nil
	}
	started := false
	err := await(ctx, func(ctx context.Context) (string, error) {
		info, err := p.job.Inspect(ctx)
		if err != nil || info.Stopped != nil || info.Version.Job.State.Kind() != functions.RedisState {
			return "", err
		}
		sleep := info.Record.Sleep
		started = info.Phase == lifecycle.Active || sleep != nil && sleep.Attempt == info.Attempt.Attempt
		if started {
			return "", nil
		}
		return "the job has not started", nil
	})
	if started || ctx.Err() != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, externalTimeout)
	defer cancel()
	marks, err := p.job.RedisMarks(ctx)
	if err != nil {
		return err
	}
	foreign, err := p.Forget(ctx, p.job.UID, marks) // the next attempt fills Redis again
	if foreign > 0 {
		p.keptRedis = "another writer, such as a copy of this job, has marked them"
	}
	return err
}

func (p *purge) markClean(m *checkpoint.Manifest) {
	for _, ref := range m.Files() {
		p.clean[ref.Name] = true
	}
}

// replacePoints filters the restore points before the erasure.
func (p *purge) replacePoints(ctx context.Context) error {
	var r *registry.Record
	err := await(ctx, func(ctx context.Context) (_ string, err error) {
		if r, err = p.job.PointsBefore(ctx, p.result.Checkpoint); r == nil {
			return "a deployment or a restore is in progress", err
		}
		return "", err
	})
	if err != nil {
		return err
	}
	for _, point := range r.Points {
		if point.Checkpoint >= p.result.Checkpoint {
			break
		}
		if err := p.replacePoint(ctx, point, r.Dictionary()); err != nil && !status.Is(err, "unknown-checkpoint") { // it has expired
			return fmt.Errorf("restore point %d: %w", point.Checkpoint, err)
		}
	}
	return nil
}

func (p *purge) replacePoint(ctx context.Context, old registry.Point, names *functions.Dictionary) error {
	c, release, err := p.job.OpenPoint(ctx, old.Checkpoint)
	if err != nil {
		return err
	}
	defer release()
	m := *c.Manifest
	m.Sent = true // later checkpoints have what was not sent
	if _, err := p.eraser.Apply(ctx, rewrite.Begin(p.files, &m, new(names.Without(&c.Version.Dictionary)), &c.Version.Job), true); err != nil {
		return err
	}
	m.Sent = c.Manifest.Sent
	next, err := points.Of(m, &c.Version).Write(ctx, p.Storage, p.files.NextName(), old.Reason)
	if err != nil {
		return err
	}
	p.markClean(&m)
	p.old, p.clean[next.File] = append(p.old, old.File), true
	next.KeptAt, next.Progress = old.KeptAt, old.Progress
	return p.job.ReplacePoint(ctx, old.File, next)
}

// deleteOld sweeps, and checks the result against the storage.
func (p *purge) deleteOld(ctx context.Context) (obstacle string, err error) {
	if err := p.job.SweepBefore(ctx, p.result.Checkpoint); err != nil {
		return "", err
	}
	names, err := p.Storage.List(ctx, registry.FilesPrefix(p.job.UID))
	if err != nil {
		return "", err
	}
	for _, name := range p.old {
		if _, exists := slices.BinarySearch(names, name); exists && !p.clean[name] {
			return "a query, savepoint, import or restore still uses " + name, nil
		}
	}
	return "", p.finish(ctx)
}

// finish makes the deletions permanent.
func (p *purge) finish(ctx context.Context) error {
	info, err := p.job.Inspect(ctx)
	if err != nil {
		return err
	}
	missed := func(point registry.Point) bool { return point.Checkpoint < p.result.Checkpoint && !p.clean[point.File] }
	if info.Manifest == nil || info.Manifest.Restored != p.entry.Restored || slices.ContainsFunc(info.Record.Points, missed) {
		return errors.New("the job was restored, or gained a restore point, meanwhile")
	}
	err = checkpoint.DiscardDeleted(p.Storage)
	synced := map[string]bool{}
	for _, name := range p.old {
		if dir := path.Dir(name); err == nil && !synced[dir] {
			synced[dir], err = true, p.Storage.Sync(ctx, dir)
		}
	}
	return err
}

// await repeats a step until it reports no obstacle.
func await(ctx context.Context, step func(context.Context) (obstacle string, err error)) error {
	deadline := time.Now().Add(settleTimeout)
	for delay := firstPoll; ; delay = min(2*delay, time.Second) {
		obstacle, err := step(ctx)
		if err != nil || obstacle == "" {
			return err
		}
		if time.Now().After(deadline) {
			return errors.New(obstacle)
		}
		if !backoff.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
}
