package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// remove deletes a job that does not run.
func (j *master) remove(ctx context.Context) error {
	if j.phase != idle && j.phase != waiting || j.state == Running || j.takeover != nil {
		return refusal(http.StatusConflict, "job-running", "the job runs", fmt.Sprintf("job %s is %s; stop or cancel it first", j.record.Name, j.state))
	}
	if j.saving != nil {
		return refusal(http.StatusConflict, "savepoint-in-progress", "a savepoint of the job is under way",
			fmt.Sprintf("savepoint %s of job %s is not complete yet; delete the job when it is", j.saving.savepoint.Name, j.name))
	}
	if err := j.alive(ctx); j.ended {
		return nil
	} else if err != nil {
		return err
	}
	if err := j.reread(ctx); err != nil {
		return err
	}
	if err := j.keepsOutput(ctx); err != nil {
		return err
	}
	return j.discard(ctx)
}

// alive finds out what came of a deletion in doubt, for who relies on the job and writes no record.
func (j *master) alive(ctx context.Context) error {
	if !j.dying {
		return nil
	}
	return j.claim(ctx)
}

// reread begins a term of a job at rest whose last one ended in doubt, or that failed. A log that is damaged stays unread.
func (j *master) reread(ctx context.Context) error {
	if j.manifest != nil {
		return nil
	}
	err := j.read(ctx)
	for _, final := range []error{checkpoint.ErrDamaged, checkpoint.ErrNewer, checkpoint.ErrNotExist} {
		if errors.Is(err, final) {
			return nil
		}
	}
	return err
}

// discard forgets the job, at rest: behind a tombstone, so that a crash does not bring it back.
//
// An entry of this term comes first: a coordinator that was replaced, and does not know, finds its number taken and
// deletes nothing of its successor's.
func (j *master) discard(ctx context.Context) error {
	j.abandon()
	if j.manifest != nil {
		state, phase := j.state, j.phase
		if err := j.append(ctx, repeat(j.manifest, time.Now())); err != nil {
			j.state, j.phase = state, phase // the record says nothing of this wish
			return err
		}
	}
	r := *j.record
	r.Deleted, r.DeletedAt = true, time.Now()
	if err := j.save(ctx, &r); err != nil {
		if j.dying = j.doubted; j.dying {
			return fmt.Errorf("%w; the job may be deleted all the same: weir jobs shows it in some seconds", err)
		}
		return err
	}
	j.bury(ctx)
	return nil
}

// bury removes what there is of a job whose tombstone is durable.
func (j *master) bury(ctx context.Context) {
	j.ended = true
	j.history.Close(ctx)
	j.manager.forget(j)
	j.manager.quotas.forget(j.name)
	for place := range j.places {
		j.manager.endpoint.Send(place, &wire.Forget{Job: j.record.UID})
	}
	err := j.manager.registry.Remove(ctx, j.record)
	if err != nil {
		j.log.Warn("files of a deleted job stay for now", "err", err)
	}
	j.manager.remember(removal{record: j.record, files: err == nil}) // what is left goes with the next sweep
	if j.manager.config.Forget != nil {                              // in background: what it asks may be away
		j.manager.sweepRemoved(ctx)
	}
}

// tombstoneSweep is how often records of jobs that were deleted are looked through for those that may go.
const tombstoneSweep = time.Hour

// removal is a job that was deleted.
type removal struct {
	record *registry.Record
	files  bool // are removed, but for its tombstone
	state  bool // is forgotten, where backends keep it outside of Weir
}

func (m *Manager) remember(r removal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.removed = append(m.removed, r)
}

// sweepRemoved removes, in background, what is left of deleted jobs, and tombstones that are old enough.
func (m *Manager) sweepRemoved(ctx context.Context) {
	m.mu.Lock()
	removed := m.removed
	m.removed = nil
	m.mu.Unlock()
	if len(removed) == 0 {
		return
	}
	m.background.Go(func() error {
		for _, r := range removed {
			var errState, errFiles error
			if !r.state && m.config.Forget != nil {
				errState = m.config.Forget(ctx, r.record.UID)
			}
			r.state = errState == nil
			old := r.state && time.Since(r.record.DeletedAt) >= registry.TombstoneRetention
			if !r.files || old {
				errFiles = m.registry.Remove(ctx, r.record)
				r.files = errFiles == nil
			}
			if err := errors.Join(errState, errFiles); err != nil && ctx.Err() == nil {
				m.config.Log.Warn("what is left of a deleted job is not removed yet", "job", r.record.Name, "err", err)
			}
			if !r.files || !old {
				m.remember(r)
			}
		}
		return nil
	})
}
