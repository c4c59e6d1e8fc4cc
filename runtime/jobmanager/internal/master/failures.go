package master

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// broken ends the term after a storage error. A new term normally reads the log again. If the log
// is corrupt or has another writer, the job fails and an operator decides.
func (j *master) broken(ctx context.Context, err error) {
	j.events.note(kindOf(err), err.Error())
	j.store.EndTerm()
	j.status.lastError = err.Error()
	switch {
	case errors.Is(err, jobstore.ErrOvertaken):
		j.rollout.finish(api.DeployedView{}, err) // the newer record may lack the version
		j.notify(ctx, lifecycle.Overtaken)
	case unreadable(err) || errors.Is(err, checkpoint.ErrExists):
		j.log.Error("job cannot continue", "err", err)
		j.rollout.finish(api.DeployedView{}, err)
		j.status.fatal = err.Error()
		j.notify(ctx, lifecycle.FatalError)
	default:
		j.log.Warn("checkpoint storage error; ending the attempt", "err", err)
		j.rollout.storageFailed(err)
		j.notify(ctx, lifecycle.StorageFailed)
	}
}

// ifOvertaken returns err if it must end the term, and nil if it only concerns the caller of a command.
func ifOvertaken(err error) error {
	if errors.Is(err, jobstore.ErrOvertaken) {
		return err
	}
	return nil
}

// kindOf returns the event kind for an error that ends a term.
func kindOf(err error) string {
	if errors.Is(err, jobstore.ErrOvertaken) {
		return eventlog.Overtaken
	}
	return eventlog.Failed
}

// unreadable reports whether err means that reading a file again cannot succeed.
func unreadable(err error) bool {
	return errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) || errors.Is(err, checkpoint.ErrNotExist)
}

// failed ends the attempt after a failure in a TaskManager. event applies if a restart may help.
func (j *master) failed(ctx context.Context, f *wire.Failed, event lifecycle.Event) {
	if j.takeover.collecting() {
		j.abandon()
		tasklink.Dismiss(j.env.Endpoint, f.TaskManager, f)
	} else if !j.life.HasTasks() {
		if j.life.Phase() != lifecycle.Halting { // otherwise it has been sent Halt already
			tasklink.Dismiss(j.env.Endpoint, f.TaskManager, f)
		}
		return
	}
	if j.life.HasTasks() && j.retriesElsewhere(f) {
		j.moveFrom(ctx, f.TaskManager, f.Error)
		return
	}
	j.status.lastError, j.events.failedIn = f.Error, append(j.events.failedIn, f.TaskManager)
	j.events.note(eventlog.Failed, f.Error)
	j.log.Warn("attempt failed", "attempt", j.store.Attempt().Attempt, "err", f.Error)
	// A version being deployed has committed nothing, so a refused record is not its fault.
	if c := j.rollout.change; c != nil && f.Refused == nil && (!c.swap || c.begun(j.store.Record())) {
		c.failure = status.Error(status.Invalid, "version-does-not-run", "the version failed to start", f.Error)
		if f.NoSecret {
			c.failure = noSecret(f.Error)
		}
		j.notify(ctx, event)
		return
	}
	j.rollout.finish(api.DeployedView{}, fmt.Errorf("attempt %d failed: %s", j.store.Attempt().Attempt, f.Error))
	switch {
	case f.Refused != nil:
		j.store.MarkRefused(f.Refused)
		event = lifecycle.OutputRefused
	case f.Denied && j.store.Manifest() != nil && j.store.Manifest().LastEpoch() > 0:
	// Brokers refuse valid credentials during rolling restarts and authorizer outages, so a job
	// that has run follows its restart strategy.
	case f.Fatal:
		j.status.fatal, event = "a restart cannot help: "+f.Error, lifecycle.FatalError
		if f.Outgrown {
			j.outgrown = f.Error
		}
	}
	j.notify(ctx, event)
}

func noSecret(detail string) error {
	return status.Error(status.Invalid, "secret-unavailable", "a TaskManager cannot resolve a secret setting", detail)
}

// lost fails the attempt if it used a lost TaskManager, and stops waiting for that one's responses.
func (j *master) lost(ctx context.Context, taskManager string) error {
	defer j.rollout.warmWithout(taskManager) // after the attempt has failed
	j.spares.lost(taskManager, j.tasks.workers[taskManager])
	if _, uses := j.tasks.workers[taskManager]; !uses {
		if j.takeover != nil {
			delete(j.takeover.reports, taskManager)
		}
		return nil
	}
	j.tasks.lostHost, j.tasks.lostName, j.tasks.lostAt = j.store.Attempt(), taskManager, time.Now()
	if j.tasks.uses(taskManager) {
		j.failed(ctx, &wire.Failed{Attempt: j.store.Attempt(), TaskManager: taskManager, Error: "taskmanager " + taskManager + " is lost"}, lifecycle.TaskFailed)
	}
	if c := j.rollout.change; c != nil { // a peer may have reported the failure first
		if p, ok := errors.AsType[*router.Problem](c.failure); ok {
			p.Subject = taskManager
		}
	}
	delete(j.tasks.workers, taskManager)
	j.store.MarkUnsent()
	if j.life.Phase() == lifecycle.Halting {
		if len(j.events.failedIn) > 0 { // a peer may have reported the broken connection first
			j.events.failedIn = append(j.events.failedIn, taskManager)
		}
		if j.tasks.allResponded() {
			return j.fire(ctx, lifecycle.TasksHalted)
		}
	}
	return nil
}

// restartLater applies the restart strategy, unless the storage is unavailable.
func (j *master) restartLater(ctx context.Context) {
	if j.tasks.lostHost == j.store.Attempt() {
		j.handle.Metrics.LostTaskManager(j.store.Attempt().Attempt)
	}
	delay, ok := j.excused.next(j.handle, j.epochs.committed)
	if !ok {
		if j.tasks.lostHost == j.store.Attempt() {
			j.restarts.HostLost(time.Now(), j.tasks.since)
		}
		delay, ok = j.restarts.Next(time.Now(), j.tasks.since, rand.Float64())
	}
	j.tasks.since = time.Time{}
	if !ok {
		j.giveUpUnlessExcused(ctx, fmt.Sprintf("restart strategy %s: %s", j.restarts.Policy.Strategy, j.status.lastError))
		return
	}
	if j.spares.skipsDelay() {
		delay = 0
	}
	delay = max(delay, j.staggerRestart())
	j.status.restarts++
	j.notify(ctx, lifecycle.RestartScheduled)
	j.events.restarted(string(lifecycle.Restarting), fmt.Sprintf("the next attempt starts in %v", delay.Round(time.Millisecond)))
	j.alarm.delay(delay)
}

// recordOutgrown makes a failure for memory outlast this JobManager. Otherwise the job would fill
// the memory again at each start.
func (j *master) recordOutgrown(ctx context.Context) error {
	r := *j.store.Record()
	if r.Outgrown, j.outgrown = j.outgrown, ""; r.Outgrown == "" {
		return nil
	}
	err := j.save(ctx, &r)
	if err != nil { // ending the term would restart the job
		j.log.Warn("cannot record the failure, so the job may run again after a restart of the JobManager", "err", err)
	}
	return ifOvertaken(err)
}

// giveUp leaves the job failed until a user restarts it.
func (j *master) giveUp(ctx context.Context, why string) {
	j.notify(ctx, lifecycle.GaveUp)
	j.events.note(eventlog.GaveUp, why)
	j.rollout.finish(api.DeployedView{}, fmt.Errorf("job %s has failed: %s", j.name, why))
}
