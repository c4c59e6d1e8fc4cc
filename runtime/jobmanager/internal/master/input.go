package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// spareInput is the most input that is kept only for checkpoints that await a sweep. No quota counts it.
const spareInput = 1 << 20

// inputMerger expires the files of the input log, and merges them in the background.
type inputMerger struct {
	*core
	merge     *manifests.InputMerge // nil if none is in progress or awaits a commit
	written   bool
	release   func()    // closes its workspace
	notBefore time.Time // after a failure
	dropped   int64     // bytes of expired files that may await a sweep; see master.tidy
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
	oldest := g.oldestRestorable(retained(job), g.store.Record().Points)
	if manifests.InputThrough(next, oldest) <= spareInput {
		oldest = g.oldestRestorable(retained(job)+manifests.Unswept, g.store.Record().Points)
	}
	g.dropped += manifests.TrimInput(next, oldest, job.PointPolicy().MaxInput)
	inline := []map[string][]byte{next.Inline}
	for _, ack := range e.Acks {
		inline = append(inline, ack.Inline)
	}
	next.KeepInline(inline...)
	return manifests.JoinInlineInput(ctx, next, g.merge)
}

// retained returns the most checkpoints that a job's settings keep.
func retained(job *functions.Job) uint64 {
	if job.Checkpoints.RetainFor > 0 {
		return functions.MaxRetain
	}
	return uint64(job.Checkpoints.Retain)
}

// unneededInput returns the size of the input that neither a point nor a raised retention needs.
func (c *core) unneededInput() int64 { return c.inputUnneededBy(c.store.Record().Points) }

// inputUnneededBy is unneededInput as if the job had only the given points.
func (c *core) inputUnneededBy(kept []registry.Point) int64 {
	m := c.store.Manifest()
	if m == nil || len(m.Input.Files) == 0 {
		return 0
	}
	recent := retained(&c.store.Version().Job)
	if recent < manifests.FlushEpochs {
		recent = 0
	}
	return manifests.InputThrough(m, c.oldestRestorable(recent, kept))
}

// oldestRestorable returns a checkpoint before which none is a restore point, is about to become one, or
// is among so many recent ones.
func (c *core) oldestRestorable(recent uint64, kept []registry.Point) uint64 {
	r, m := c.store.Record(), c.store.Manifest()
	oldest := m.Number - min(m.Number, recent)
	if len(kept) > 0 {
		oldest = min(oldest, kept[0].Checkpoint)
	}
	if next := r.NextUnkept(m); next != nil {
		oldest = min(oldest, next.Checkpoint)
	}
	for pinned := range c.pinned {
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
