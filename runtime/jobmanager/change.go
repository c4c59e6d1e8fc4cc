package jobmanager

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// change is a deployment, or another wish of a user, that is under way: who asked waits for done.
type change struct {
	version  int // that is to run
	next     *registry.Version
	previous int
	swap     bool            // modules are swapped at a barrier; otherwise the job restarts
	question uint64          // that was asked before anything of the running version ends
	waiting  map[string]bool // who has not answered it
	places   []string        // where its tasks are to come, once that is known
	equipped bool            // TaskManagers were asked for what tasks need there
	asked    time.Time
	release  func()          // gives back what is kept of the quota for it; nil of a job's first version
	kept     bool            // slots may be kept for the version beside those of the attempt
	doubtful uint64          // manifest with the version's first checkpoint, of which it is unclear whether it was written; 0: none is
	late     time.Time       // when a term first ended with its version as the current one
	before   registry.Record // until the version became the current one
	failed   string          // why the job was down then, of one that had given up
	failure  error           // why the version is being reverted
	view     func(checkpoint uint64, restarted bool) DeployedView
	done     chan<- changed
}

// begun says that its version is the current one: until then the one before runs, and what the job does is no answer.
func (c *change) begun(r *registry.Record) bool { return c != nil && r.Current == c.version }

type changed struct {
	view   DeployedView
	err    error
	starts startGate
}

// finishChange answers who waits for a change, if anyone does.
func (j *master) finishChange(view DeployedView, err error) {
	c := j.change
	if c == nil {
		return
	}
	j.change = nil
	j.handle.keepFunctions(nil)
	if c.release != nil {
		c.release()
	}
	if c.kept {
		j.env.endpoint.Send(j.env.resources, &wire.Reserve{Attempt: j.attempt})
	}
	if !c.begun(j.record) {
		j.cool(nil)
	}
	c.done <- changed{view: view, err: err, starts: j.starts}
}

// remember makes a version the current one in the record; it survives a crash from here on.
func (j *master) remember(ctx context.Context, next *registry.Version) error {
	before, failed := *j.record, ""
	if j.life.State() == Failed {
		failed = j.lastError
	}
	r := before
	kind, detail := deployment(&r, next)
	r.Activate(next)
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.change.before, j.change.failed = before, failed
	j.note(kind, detail)
	j.restarts = lifecycle.RestartStrategy{Policy: j.version().Job.Restart}
	return nil
}

// doubt notes that a manifest may have been written that has the first checkpoint of a version.
func (c *change) doubt(r *registry.Record, m *checkpoint.Manifest) {
	if c.begun(r) && m.Epoch {
		c.doubtful = m.Number
	}
}

// found answers a change when the log has the first checkpoint of its version after all: it has taken over, and is not taken back.
func (j *master) found(latest *checkpoint.Manifest) {
	if c := j.change; c != nil && latest.Epoch && latest.Number == c.doubtful && latest.Version == c.version {
		j.finishChange(c.view(latest.Number, true), nil)
	}
}

// putOff follows the end of a term while a version is to take over. The next attempt may run it; when they go on ending so, as on a full
// disk, who deploys is told what the version waits for.
func (j *master) putOff(cause error) {
	c := j.change
	if !c.begun(j.record) {
		return
	}
	if c.late.IsZero() {
		c.late = time.Now()
	}
	if time.Since(c.late) < slotRetry {
		return
	}
	view := c.view(0, true)
	view.Waiting = cause.Error()
	j.finishChange(view, nil)
}

// takeBack ends a deployment whose first attempt failed: the version before it runs again, unless the job was down, and of a job that had none
// nothing is left. When that is not written the version stays, and the next attempt runs it.
func (j *master) revertDeployment(ctx context.Context) error {
	c, cause := j.change, j.change.failure
	if c.previous == 0 {
		err := j.discard(ctx)
		if j.life.Done() {
			j.finishChange(DeployedView{}, cause)
		}
		return err
	}
	r := *j.record
	r.Revert(&c.before)
	r.Refused = j.refusedRecord // the refused record may have been published by now
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.restarts = lifecycle.RestartStrategy{Policy: j.version().Job.Restart}
	j.note(eventlog.TakenBack, fmt.Sprintf("version %d: %v", c.version, cause))
	if down := r.Desired != lifecycle.WantRunning; down || c.failed != "" {
		j.finishChange(DeployedView{}, fmt.Errorf("version %d is back, and the job down as before: %w", c.previous, cause))
		if down {
			return j.fire(ctx, lifecycle.Reverted)
		}
		j.lastError = c.failed
		j.giveUp(ctx, "as before: "+c.failed)
		return nil
	}
	j.finishChange(DeployedView{}, fmt.Errorf("version %d runs again: %w", c.previous, cause))
	return j.fire(ctx, lifecycle.Reverted)
}

// uses says whether tasks of the job are in a TaskManager, or are being brought there.
func (j *master) uses(taskManager string) bool {
	_, works := j.workers[taskManager]
	return works && (j.life.HasTasks() || j.life.Phase() == lifecycle.Halting)
}

// move begins another attempt, behind a final epoch, so that tasks come to other slots. Whatever else is under way goes first.
func (j *master) move(ctx context.Context, why string) error {
	if !j.life.Steady() || j.change != nil || j.warming != nil {
		return nil
	}
	j.note(eventlog.Moving, why)
	if j.warmForMove() {
		return nil
	}
	return j.fire(ctx, lifecycle.Restart)
}

// finished follows a final epoch once every lane has published: the job's last entry owes nothing.
func (j *master) finished(ctx context.Context, from string, did *wire.Stats) error {
	if j.life.Phase() != lifecycle.Active || !j.life.Finishing() {
		return nil
	}
	if len(j.answeredFinal) == 0 {
		j.result = nil
	}
	if !j.answeredFinal[from] {
		j.result = addStats(j.result, did)
	}
	j.answeredFinal[from] = true
	if len(j.answeredFinal) < len(j.workers) {
		return nil
	}
	j.wentToEnd = true
	j.settled = true
	return j.fire(ctx, lifecycle.FinalPublished)
}

// repeated is the next entry with the content of the latest. Behind a final epoch all is published: the tasks have waited for their brokers.
func (j *master) repeated() *checkpoint.Manifest {
	if !j.settled {
		return repeat(j.manifest, time.Now())
	}
	next := settledManifest(j.manifest, time.Now())
	next.Sent = true
	return next
}

// deployment words an event of a version that becomes the current one.
func deployment(r *registry.Record, next *registry.Version) (kind, detail string) {
	before := r.Version(r.Current)
	detail = fmt.Sprintf("version %d in place of %d", next.Number, before.Number)
	if r.Version(next.Number) != nil {
		return eventlog.RolledBack, detail
	}
	if next.Job.Parallelism == before.Job.Parallelism {
		return eventlog.Deployed, detail
	}
	detail += fmt.Sprintf(", parallelism %d in place of %d", next.Job.Parallelism, before.Job.Parallelism)
	job := next.Job
	job.Parallelism = before.Job.Parallelism
	if same(&job, &before.Job) {
		return eventlog.Scaled, detail
	}
	return eventlog.Deployed, detail
}

// resume lets a job run again that was brought to rest, or that failed.
func (j *master) resume(ctx context.Context) error {
	release, err := j.env.quotas.admit(j.name, useOf(&j.version().Job, true))
	if err != nil {
		return err
	}
	defer release()
	r := *j.record
	r.Desired, r.Refused, r.Diverting, r.Discard = lifecycle.WantRunning, nil, j.diverting, false
	r.Reinstate()
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.handle.rests.Store(nil)
	j.note(eventlog.Resumed, "as asked")
	j.restarts = lifecycle.RestartStrategy{Policy: j.version().Job.Restart}
	failed := j.life.State() == Failed
	if err = j.fire(ctx, lifecycle.Resume); err != nil && failed {
		j.lastError = err.Error()
	}
	return err
}
