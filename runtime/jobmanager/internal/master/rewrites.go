package master

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Rewrite is a change to a job's checkpoint. See rewrite.Edit.
type Rewrite struct {
	// Detail describes the change and its author, for the job's events.
	Detail string
	// Apply runs in the master's goroutine while the job is paused. It should be short, and must not
	// wait for the Handle. If it fails, nothing changes.
	Apply func(context.Context, *rewrite.Edit) error
}

type rewriteRequest struct {
	Rewrite
	caller    context.Context
	committed uint64
	done      chan error
}

// Rewrite commits a change, and returns the number of its checkpoint. A running job restarts from a
// final checkpoint for it, and a stopped job stays stopped.
func (h *Handle) Rewrite(ctx context.Context, r Rewrite) (uint64, error) {
	request := &rewriteRequest{Rewrite: r, caller: ctx, done: make(chan error, 1)}
	err := h.change(ctx, func(_ context.Context, j *master) error {
		if err := j.checkUpgraded(); err != nil {
			return err
		}
		j.rewrites = append(j.rewrites, request)
		return nil
	})
	if err != nil {
		return 0, err
	}
	failed, err := reply(ctx, h, request.done)
	if err != nil && ctx.Err() != nil {
		return 0, rewriteInDoubt(fmt.Errorf("job %s did not commit the change in time; weir jobs %[1]s shows why", h.Name))
	}
	if err != nil {
		return 0, err
	}
	return request.committed, failed
}

func rewriteInDoubt(cause error) error {
	return status.Error(status.TimedOut, "edit-in-doubt", "the outcome of the edit is unknown", cause.Error()+"; read the state before you try again")
}

func (j *master) checkUpgraded() error {
	if j.env.Endpoint.AllSupport(wire.FeatureRestore) {
		return nil
	}
	return status.Error(status.Conflict, "deploy-in-progress", "a process of the cluster runs an older release", "finish the rolling upgrade, then try again; nothing was changed")
}

// Workspace returns a place for files that are prepared ahead of a Rewrite. After release, sweeps
// delete those that are not part of a checkpoint or a restore point.
func (h *Handle) Workspace(ctx context.Context) (_ *rewrite.Files, release func(), _ error) {
	var files *rewrite.Files
	closeFiles := func() {}
	release = sync.OnceFunc(func() { h.post(func(context.Context, *master) error { closeFiles(); return nil }) })
	err := h.change(ctx, func(ctx context.Context, j *master) (err error) {
		files, closeFiles, err = j.openWorkspace(ctx)
		return err
	})
	if err != nil {
		release() // the request may still be queued
		return nil, nil, err
	}
	return files, release, nil
}

func (j *master) openWorkspace(ctx context.Context) (_ *rewrite.Files, release func(), _ error) {
	if err := j.claim(ctx); err != nil {
		return nil, func() {}, err
	}
	claim, _ := j.store.Claimed()
	prefix, release := j.epochs.sweeper.Workspaces.Open(j.handle.UID, claim)
	return &rewrite.Files{Storage: j.env.Storage, Prefix: prefix}, release, nil
}

// advanceRewrites applies the pending changes of a job without tasks, or ends its attempt for them.
func (j *master) advanceRewrites(ctx context.Context) error {
	j.rewrites = slices.DeleteFunc(j.rewrites, func(r *rewriteRequest) bool { return r.caller.Err() != nil })
	phase, m := j.life.Phase(), j.store.Manifest()
	restoring := m != nil && j.store.Record().AwaitsRestore(m) && phase == lifecycle.Idle && j.life.State() != lifecycle.Failed
	switch {
	case len(j.rewrites) == 0 && !restoring || !j.gate.allows(lifecycle.OpEdit):
	case j.life.Inactive():
		err := j.reread(ctx)
		if err == nil {
			err = j.applyRewrites(ctx)
		}
		for _, r := range j.rewrites {
			r.done <- err
		}
		j.rewrites = nil
		if err == nil && j.life.State() == lifecycle.Sleeping { // its timers may have changed
			return j.sleeper.wake(ctx, "its state was changed")
		}
		return err
	case j.life.Steady() && time.Now().Before(j.nextRewrite()):
		j.alarm.wakeBy(j.nextRewrite())
	default:
		j.rewritten = time.Now()
		return j.fire(ctx, lifecycle.Restart)
	}
	return nil
}

// maxRewriteGap is twice the longest pause between the tries of a held request.
const maxRewriteGap = time.Second

// nextRewrite lets the job run for as long as the last rewrite paused it. Otherwise a series of
// rewrites would leave held requests no time to get in.
func (j *master) nextRewrite() time.Time {
	if j.rewritten.IsZero() {
		return time.Time{}
	}
	return j.tasks.since.Add(min(j.tasks.since.Sub(j.rewritten), maxRewriteGap))
}

// applyRewrites commits the pending restore and changes. No task may be running.
func (j *master) applyRewrites(ctx context.Context) error {
	if err := j.applyRestore(ctx); err != nil {
		return err
	}
	for len(j.rewrites) > 0 {
		r := j.rewrites[0]
		j.rewrites = j.rewrites[1:]
		refused, err := j.commitRewrite(ctx, Rewrite{r.Detail, func(ctx context.Context, e *rewrite.Edit) error {
			if err := r.caller.Err(); err != nil { // its workspace may have been released
				return err
			}
			r.committed = e.Manifest.Number
			return r.Apply(ctx, e)
		}})
		if err != nil {
			r.done <- rewriteInDoubt(err)
			return err
		}
		r.done <- refused
	}
	return nil
}

// commitRewrite returns refused if nothing has changed, and err if the term must end.
func (j *master) commitRewrite(ctx context.Context, r Rewrite) (refused, err error) {
	if !hasRun(j.store.Manifest()) {
		return j.noCheckpoint(), nil
	}
	files, release, err := j.openWorkspace(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	j.handle.summary.Store(new(j.status.summary()))
	edit := rewrite.Begin(files, j.store.Repeated(), j.store.Record().Dictionary(), &j.store.Version().Job)
	if err := r.Apply(ctx, edit); err != nil {
		return err, nil
	}
	failpoint.Hit("rewrite-prepared")
	j.rollout.endWarmUp(nil)
	j.paused.forget()
	j.store.SkipAttempt()
	if err := j.append(ctx, edit.Finish(), lifecycle.WriteFailed); err != nil {
		return nil, err
	}
	failpoint.Hit("rewrite-committed")
	j.events.note(eventlog.Rewritten, fmt.Sprintf("checkpoint %d: %s", edit.Manifest.Number, r.Detail))
	j.log.Info("checkpoint rewritten", "checkpoint", edit.Manifest.Number, "detail", r.Detail)
	return nil, nil
}

func (j *master) noCheckpoint() error {
	return status.Error(status.Conflict, "no-checkpoint", "the job has no readable checkpoint",
		fmt.Sprintf("job %s is %s; weir jobs %[1]s shows why", j.name, j.life.State()))
}
