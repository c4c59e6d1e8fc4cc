package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// restartLater asks the restart strategy, once all tasks have ended.
func (j *master) restartLater(ctx context.Context) {
	delay, ok := j.restarts.Next(time.Now(), j.since, rand.Float64())
	j.since = time.Time{}
	if !ok {
		j.giveUp(ctx, fmt.Sprintf("restart strategy %s: %s", j.restarts.Policy.Strategy, j.lastError))
		return
	}
	j.restartsN++
	j.notify(ctx, lifecycle.RestartScheduled)
	j.note(string(Restarting), fmt.Sprintf("the next attempt begins in %v", delay.Round(time.Millisecond)))
	j.beginAfter(delay)
}

// giveUp leaves the job down until somebody starts it again.
func (j *master) giveUp(ctx context.Context, why string) {
	j.notify(ctx, lifecycle.GaveUp)
	j.note(eventlog.GaveUp, why)
	j.finishChange(DeployedView{}, fmt.Errorf("job %s has failed: %s", j.name, why))
}

// broken ends the term after a storage error. A new term normally reads the log again. If the log is
// corrupt or has another writer, the job fails and an operator decides.
func (j *master) broken(ctx context.Context, err error) {
	j.note(kindOf(err), err.Error())
	j.claimed, j.outdated = false, true
	j.lastError = err.Error()
	switch {
	case errors.Is(err, errBehind):
		j.finishChange(DeployedView{}, err) // the newer record may lack the version
		j.notify(ctx, lifecycle.Overtaken)
	case unreadable(err) || errors.Is(err, checkpoint.ErrExists):
		j.log.Error("job cannot go on", "err", err)
		j.finishChange(DeployedView{}, err)
		j.fatal = err.Error()
		j.notify(ctx, lifecycle.FatalError)
	default:
		j.log.Warn("term ended", "err", err)
		j.putOff(err)
		j.notify(ctx, lifecycle.StorageFailed)
	}
}

// unreadable reports whether err means that reading a file again cannot succeed.
func unreadable(err error) bool {
	return errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) || errors.Is(err, checkpoint.ErrNotExist)
}

// failed ends the attempt after a failure in a TaskManager. event applies if a restart may help.
func (j *master) failed(ctx context.Context, f *wire.Failed, event lifecycle.Event) {
	if j.takeover.collecting() {
		j.abandon()
		j.env.dismiss(f.TaskManager, f)
	} else if !j.life.HasTasks() {
		if j.life.Phase() != lifecycle.Halting { // otherwise it has been sent Halt already
			j.env.dismiss(f.TaskManager, f)
		}
		return
	}
	j.lastError, j.failedIn = f.Error, append(j.failedIn, f.TaskManager)
	j.note(eventlog.Failed, f.Error)
	j.log.Warn("attempt failed", "attempt", j.attempt.Attempt, "err", f.Error)
	// A version being deployed has committed nothing, so a refused record is not its fault.
	if c := j.change; c != nil && f.Refused == nil && (!c.swap || c.begun(j.record)) {
		c.failure = refusal(http.StatusUnprocessableEntity, "version-does-not-run", "the version does not run", f.Error)
		j.notify(ctx, event)
		return
	}
	j.finishChange(DeployedView{}, fmt.Errorf("attempt %d failed: %s", j.attempt.Attempt, f.Error))
	switch {
	case f.Refused != nil:
		j.refusedRecord, event = f.Refused, lifecycle.OutputRefused
	case f.Denied && j.manifest != nil && j.manifest.LastEpoch() > 0:
	// Brokers refuse valid credentials during rolling restarts and authorizer outages, so a job
	// that has run follows its restart strategy.
	case f.Fatal:
		j.fatal, event = "a restart cannot help: "+f.Error, lifecycle.FatalError
	}
	j.notify(ctx, event)
}
