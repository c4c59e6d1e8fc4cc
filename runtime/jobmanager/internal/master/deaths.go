package master

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/crashloop"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// deaths returns the recent deaths of the job's processes.
func (c *core) deaths() crashloop.History {
	if c.env.Stagger == 0 {
		return nil
	}
	return c.env.Deaths.History(c.handle.Name)
}

// staggerStart runs before an attempt is recorded, and reports whether that must wait for the job's
// turn. It notices an attempt that ended with the previous server or JobManager. The job waits only
// once, so a user's request starts it immediately.
func (j *master) staggerStart(ctx context.Context) (waits bool, _ error) {
	m := j.store.Manifest()
	if j.env.Stagger == 0 || j.events.witnessed || m.Attempt == 0 || m.Final || m.Attempt == j.store.Record().ShutDown {
		return false, nil
	}
	process := "server"
	if j.env.Leader.Elected {
		process = "jobmanager"
	}
	wait := j.env.Deaths.Died(j.name, m.Attempt, process, j.env.Started)
	if err := j.claim(ctx); err != nil { // stores the death before the job can cause another
		return false, err
	}
	if wait == 0 || j.rollout.change != nil {
		return false, nil
	}
	j.events.attemptRecorded(m)
	j.notify(ctx, lifecycle.RestartScheduled)
	j.awaitTurn(wait)
	j.alarm.delay(wait)
	return true, nil
}

// recordShutdown notes a graceful shutdown of a job that could take no final checkpoint, such as a
// failing one. The next JobManager would otherwise count it as a death.
func (j *master) recordShutdown(ctx context.Context) {
	m, r := j.store.Manifest(), *j.store.Record()
	_, claimed := j.store.Claimed()
	if j.env.Stagger == 0 || !claimed || r.Deleted || m == nil || m.Attempt == 0 || m.Final || j.deaths().Ended(m.Attempt) {
		return
	}
	r.ShutDown = m.Attempt
	if err := j.save(ctx, &r); err != nil {
		j.log.Warn("cannot record the shutdown, so the next start will count it as a crash", "err", err)
	}
}

// staggerRestart returns how long the job must wait after the loss of a TaskManager.
func (j *master) staggerRestart() time.Duration {
	if j.env.Stagger == 0 || j.tasks.lostHost != j.store.Attempt() {
		return 0
	}
	wait := j.env.Deaths.Died(j.name, j.store.Attempt().Attempt, j.tasks.lostName, j.tasks.lostAt)
	if wait > 0 {
		j.awaitTurn(wait)
	}
	return wait
}

func (j *master) awaitTurn(wait time.Duration) {
	j.events.startWaiting(fmt.Sprintf("its turn to restart at %s, because its processes keep dying", time.Now().Add(wait).UTC().Format("15:04:05Z")))
}

// deathWarnings names no other job, because that may belong to another tenant.
func (c *core) deathWarnings() checkpoint.Warnings {
	h := c.deaths()
	if !h.Looping(time.Now()) {
		return nil
	}
	return checkpoint.Warnings{{Warning: functions.Warning{Code: "processes-dying", Text: fmt.Sprintf(
		"the job was running at %d deaths of a process (%v), so its restarts are staggered; if it is the cause, run weir pause %s", len(h), h, c.handle.Name)}}}
}
