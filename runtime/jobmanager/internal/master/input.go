package master

import (
	"cmp"
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// inputMerger is the state of the background merge of the input log's files.
type inputMerger struct {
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
func (j *master) settleInput(ctx context.Context, next *checkpoint.Manifest, e *coordinator.Epoch) error {
	m := j.store.Manifest()
	job := &cmp.Or(j.store.Record().Version(m.Version), j.store.Version()).Job // whose tasks wrote e
	if !job.RestorePoints.KeepInput {
		next.Input.From = 0
	} else if next.Input.From == 0 {
		next.Input.From = m.LastEpoch() + 1
	}
	if len(next.Input.Files) == 0 {
		return nil
	}
	if j.input.written {
		j.input.merge.Apply(next)
	}
	manifests.TrimInput(next, j.oldestRestorable(job), job.PointPolicy().MaxInput)
	inline := []map[string][]byte{next.Inline}
	for _, ack := range e.Acks {
		inline = append(inline, ack.Inline)
	}
	next.KeepInline(inline...)
	return manifests.JoinInlineInput(ctx, next, j.input.merge)
}

// oldestRestorable returns a checkpoint before which none is a restore point, or can become one.
func (j *master) oldestRestorable(job *functions.Job) uint64 {
	r, m, retained := j.store.Record(), j.store.Manifest(), uint64(job.Checkpoints.Retain)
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
	for pinned := range j.pinned {
		oldest = min(oldest, pinned.Number)
	}
	return oldest
}

// mergeInput starts the merge that is due after a commit.
func (j *master) mergeInput(ctx context.Context) error {
	g, m := &j.input, j.store.Manifest()
	if g.written {
		g.forget()
	}
	if len(m.Input.Files) == 0 || g.merge != nil || time.Now().Before(g.notBefore) {
		return nil
	}
	merge := manifests.NextInputMerge(m, j.store.Version().Job.PointPolicy().MaxInput)
	if merge == nil {
		return nil
	}
	files, release, err := j.openWorkspace(ctx)
	if err != nil {
		return err
	}
	g.merge, g.release = merge, release
	j.env.Background.Go(func() error {
		result, err := files.Create(ctx, func(w *checkpoint.Writer) error { return merge.Write(ctx, m.Over(files.Storage), w) })
		j.handle.post(func(context.Context, *master) error {
			if g.merge != merge {
				release()
				return nil
			}
			merge.Result, g.written = result, true
			if err != nil {
				j.log.Warn("cannot merge the files of the kept input; retrying", "err", err)
				g.notBefore = time.Now().Add(retryDelay)
				g.forget()
			}
			return nil
		})
		return nil
	})
	return nil
}
