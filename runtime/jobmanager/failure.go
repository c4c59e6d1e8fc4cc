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
	"github.com/weir-run/weir/statestore/checkpoint"
)

// broken ends the term of this job. After a write whose result is unclear a new term reads the log back; a log that is
// damaged, or that another coordinator writes to, takes the job down: nothing is guessed, and a person decides. Who waits for a version
// is told when no attempt follows that could run it, or when the storage stays away: see putOff.
func (j *master) broken(err error) {
	j.note(kindOf(err), err.Error())
	j.claimed, j.outdated = false, true
	j.lastError = err.Error()
	j.state = Failing
	j.forgetEnds()
	if errors.Is(err, errBehind) { // nothing has failed: the strategy is not asked
		j.finishChange(DeployedView{}, err) // what was read since may lack the version
		j.halt(j.restartAtOnce)
		return
	}
	for _, final := range []error{checkpoint.ErrDamaged, checkpoint.ErrNewer, checkpoint.ErrExists, checkpoint.ErrNotExist} {
		if errors.Is(err, final) {
			j.log.Error("job cannot go on", "err", err)
			j.finishChange(DeployedView{}, err)
			j.halt(func(context.Context) error {
				j.giveUp(err.Error())
				return nil
			})
			return
		}
	}
	j.log.Warn("term ended", "err", err)
	j.putOff(err)
	j.halt(j.restartLater)
}

// failed ends the attempt after an error in a TaskManager.
func (j *master) failed(f *wire.Failed) { j.failedThen(f, j.restartLater) }

// failedThen is failed with what follows where a restart may help.
func (j *master) failedThen(f *wire.Failed, again func(context.Context) error) {
	if t := j.takeover; t != nil && !t.ours {
		j.abandon()
		j.env.dismiss(f.TaskManager, f)
	} else if j.phase != deploying && j.phase != running {
		if j.phase != halting { // whoever halts is told by all
			j.env.dismiss(f.TaskManager, f)
		}
		return
	}
	j.forgetEnds()
	j.lastError, j.failedIn = f.Error, append(j.failedIn, f.TaskManager)
	j.note(eventlog.Failed, f.Error)
	j.log.Warn("attempt failed", "attempt", j.attempt.Attempt, "err", f.Error)
	j.state = Failing
	// A version whose change is under way has committed nothing: a record that is refused is of the one before.
	if c := j.change; c != nil && f.Refused == nil && (!c.swap || c.begun(j.record)) {
		j.halt(func(ctx context.Context) error {
			if j.change != c { // answered meanwhile: what it waits for may come yet
				return again(ctx)
			}
			if j.manifest.Version != c.version { // it was the version before, on its way out
				j.state = Restarting
				return j.begin(ctx)
			}
			return j.takeBack(ctx, refusal(http.StatusUnprocessableEntity, "version-does-not-run", "the version does not run", f.Error))
		})
		return
	}
	j.finishChange(DeployedView{}, fmt.Errorf("attempt %d failed: %s", j.attempt.Attempt, f.Error))
	if f.Refused != nil {
		j.refusedRecord = f.Refused
		j.halt(j.suspendRefused)
		return
	}
	// Brokers refuse valid credentials during rolling restarts and authorizer outages, so a job that
	// has run follows its restart strategy.
	if hasRun := j.manifest != nil && j.manifest.LastEpoch() > 0; f.Fatal && !(f.Denied && hasRun) {
		j.halt(func(context.Context) error {
			j.giveUp("a restart cannot help: " + f.Error)
			return nil
		})
		return
	}
	j.halt(again)
}

// restartAtOnce goes on, once all tasks have ended, behind what is not the job's failure: the strategy is not asked.
func (j *master) restartAtOnce(ctx context.Context) error {
	j.state = Restarting
	return j.goOn(ctx)
}

// restartLater asks the restart strategy, once all tasks have ended.
func (j *master) restartLater(context.Context) error {
	delay, ok := j.restarts.Next(time.Now(), j.since, rand.Float64())
	j.since = time.Time{}
	if !ok {
		j.giveUp(fmt.Sprintf("restart strategy %s: %s", j.restarts.Policy.Strategy, j.lastError))
		return nil
	}
	j.restartsN++
	j.state, j.phase = Restarting, waiting
	j.note(string(Restarting), fmt.Sprintf("the next attempt begins in %v", delay.Round(time.Millisecond)))
	j.beginAfter(delay)
	return nil
}

// giveUp leaves the job down until somebody starts it again.
func (j *master) giveUp(why string) {
	j.state = Failed
	j.note(eventlog.GaveUp, why)
	j.finishChange(DeployedView{}, fmt.Errorf("job %s has failed: %s", j.name, why))
}
