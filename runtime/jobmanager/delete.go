package jobmanager

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// remove deletes a job that does not run.
func (j *master) remove(ctx context.Context) error {
	if !j.life.Inactive() || j.life.State() == Running || j.takeover != nil {
		return refusal(http.StatusConflict, "job-running", "the job runs", fmt.Sprintf("job %s is %s; stop or cancel it first", j.record.Name, j.life.State()))
	}
	if j.saving != nil {
		return refusal(http.StatusConflict, "savepoint-in-progress", "a savepoint of the job is under way",
			fmt.Sprintf("savepoint %s of job %s is not complete yet; delete the job when it is", j.saving.savepoint.Name, j.name))
	}
	if err := j.alive(ctx); j.life.Done() {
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
	if err := j.read(ctx); !unreadable(err) {
		return err
	}
	return nil
}

// discard forgets the job, at rest: behind a tombstone, so that a crash does not bring it back.
//
// An entry of this term comes first: a coordinator that was replaced, and does not know, finds its number taken and
// deletes nothing of its successor's.
func (j *master) discard(ctx context.Context) error {
	if j.manifest != nil {
		if err := j.appendOr(ctx, repeat(j.manifest, time.Now()), lifecycle.DeleteFailed); err != nil {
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
	j.notify(ctx, lifecycle.Deleted)
	j.history.Close(ctx)
	j.env.jobs.forget(j.handle)
	j.env.quotas.forget(j.name)
	for place := range j.places {
		j.env.endpoint.Send(place, &wire.Forget{Job: j.record.UID})
	}
	err := j.env.registry.Remove(ctx, j.record)
	if err != nil {
		j.log.Warn("files of a deleted job stay for now", "err", err)
	}
	j.env.reaper.add(removal{record: j.record, files: err == nil}) // what is left goes with the next sweep
	if j.env.config.Forget != nil {                                // in background: what it asks may be away
		j.env.reaper.sweep(ctx)
	}
}
