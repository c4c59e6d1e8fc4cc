package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// inputMerger expires the files of the input log, and merges them in the background.
type inputMerger struct {
	*core
	merge     *manifests.InputMerge // nil if none is in progress or awaits a commit
	written   bool
	release   func()    // closes its workspace
	notBefore time.Time // after a failure
}

// forget ends the merge, after its result is committed or can no longer be.
func (g *inputMerger) forget() {
	if g.written {
		g.release()
	}
	g.merge, g.written = nil, false
}

// settleInput applies the job's policy to the input log of next, which commits e.
func (g *inputMerger) settleInput(ctx context.Context, next *checkpoint.Manifest, e *coordinator.Epoch, job *functions.Job) error {
	if len(next.Input.Files) == 0 {
		return nil
	}
	if g.written {
		g.merge.Apply(next)
	}
	manifests.TrimInput(next, g.oldestRestorable(job), job.PointPolicy().MaxInput)
	inline := []map[string][]byte{next.Inline}
	for _, ack := range e.Acks {
		inline = append(inline, ack.Inline)
	}
	next.KeepInline(inline...)
	return manifests.JoinInlineInput(ctx, next, g.merge)
}

// oldestRestorable returns a checkpoint before which none is a restore point, or can become one.
func (g *inputMerger) oldestRestorable(job *functions.Job) uint64 {
	r, m, retained := g.store.Record(), g.store.Manifest(), uint64(job.Checkpoints.Retain)
	if job.Checkpoints.RetainFor > 0 {
		retained = functions.MaxRetain
	}
	oldest := m.Number - min(m.Number, retained+manifests.Unswept)
	if len(r.Points) > 0 {
		oldest = min(oldest, r.Points[0].Checkpoint)
	}
	if next := r.NextUnkept(m); next != nil {
		oldest = min(oldest, next.Checkpoint)
	}
	for pinned := range g.pinned {
		oldest = min(oldest, pinned.Number)
	}
	return oldest
}

// mergeInput starts the merge that is due after a commit.
func (g *inputMerger) mergeInput(ctx context.Context) error {
	m := g.store.Manifest()
	if g.written {
		g.forget()
	}
	if len(m.Input.Files) == 0 || g.merge != nil || time.Now().Before(g.notBefore) {
		return nil
	}
	merge := manifests.NextInputMerge(m, g.store.Version().Job.PointPolicy().MaxInput)
	if merge == nil {
		return nil
	}
	files, release, err := g.driver.openWorkspace(ctx)
	if err != nil {
		return err
	}
	g.merge, g.release = merge, release
	g.env.Background.Go(func() error {
		result, err := files.Create(ctx, func(w *checkpoint.Writer) error { return merge.Write(ctx, m.Over(files.Storage), w) })
		g.handle.post(func(context.Context, *master) error {
			if g.merge != merge {
				release()
				return nil
			}
			merge.Result, g.written = result, true
			if err != nil {
				g.handle.log.Warn("cannot merge the files of the kept input; retrying", "err", err)
				g.notBefore = time.Now().Add(retryDelay)
				g.forget()
			}
			return nil
		})
		return nil
	})
	return nil
}
