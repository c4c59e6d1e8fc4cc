package master

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// A job that has moved twice without a commit in between waits before it moves again, from
// firstPatience. Its own restore may be what overloads each host, and must be able to finish.
const (
	firstPatience = 30 * time.Second
	maxPatience   = time.Hour
)

// verdictTime is how long the ResourceManager may need to confirm the fault that has failed an attempt.
const verdictTime = 15 * time.Second

// evacuation moves a job's tasks off a TaskManager with a fault:
//
//	ResourceManager: Unfit  ->  master: Reserve.Evade  ->  ResourceManager: Rebalance.Evade
//
// The reservation keeps several jobs from leaving for the same slots. There is no final checkpoint,
// which the fault would block, and the move does not count as a restart. Neither do the failures that
// the fault has caused before it was confirmed.
type evacuation struct {
	unfit *wire.Unfit // the reason for the outstanding reservation
	moves int         // since the last commit
	last  time.Time

	doomed wire.Attempt // has exhausted the restart strategy, and waits for verdictTime
	doom   string       // the reason
}

// movesSince returns the number of moves after the given commit.
func (e *evacuation) movesSince(committed time.Time) int {
	if committed.After(e.last) {
		e.moves = 0
	}
	return e.moves
}

// unfit reserves slots elsewhere. A deployment that is being prepared on that host is refused.
func (j *master) unfit(u *wire.Unfit) {
	e := &j.evacuation
	moves := e.movesSince(j.epochs.committed)
	if j.takeover != nil || moves > 1 && time.Since(e.last) < backoff.Delay(firstPatience, maxPatience, moves-1) {
		return
	}
	if j.life.Phase() == lifecycle.Waiting && j.life.State() == lifecycle.Restarting { // the next placement avoids the host
		j.noteMove(u.TaskManager, u.Cause)
		j.alarm.delay(0)
	}
	if !j.life.HasTasks() {
		return
	}
	if c := j.rollout.change; c != nil && !c.begun(j.store.Record()) {
		j.rollout.finish(api.DeployedView{}, status.Error(status.Conflict, "deploy-in-progress", "the job had to move while the version was being prepared",
			u.Cause+"; "+j.rollout.unchanged()+"; deploy again"))
	}
	j.rollout.endWarmUp(nil)
	e.unfit = u
	j.env.Endpoint.Send(j.env.Resources, &wire.Reserve{Attempt: j.store.Attempt(), Evade: true})
}

// evacuate moves the tasks to the reserved slots.
func (j *master) evacuate(ctx context.Context) error {
	u := j.evacuation.unfit
	if u == nil || u.Attempt != j.store.Attempt() || !j.life.HasTasks() { // the next request replaces the reservation
		return nil
	}
	j.moveFrom(ctx, u.TaskManager, u.Cause)
	return j.lost(ctx, u.TaskManager) // its tasks may be unable to end, and are fenced like those of a silent host
}

// moveFrom ends the attempt without consulting the restart strategy.
func (j *master) moveFrom(ctx context.Context, taskManager, cause string) {
	j.status.lastError, j.events.failedIn = cause, append(j.events.failedIn, taskManager)
	j.noteMove(taskManager, cause)
	j.notify(ctx, lifecycle.Evacuated)
}

func (j *master) noteMove(taskManager, cause string) {
	e := &j.evacuation
	*e = evacuation{moves: e.movesSince(j.epochs.committed) + 1, last: time.Now()}
	j.restarts.Excuse(time.Now().Add(-verdictTime))
	j.events.note(eventlog.Failed, fmt.Sprintf("%s; moving the tasks off %s", cause, taskManager))
	j.log.Warn("moving tasks off a TaskManager with a fault", "taskmanager", taskManager, "attempt", j.store.Attempt().Attempt, "err", cause)
}

// giveUpUnlessExcused fails a job that has exhausted its restart strategy. In a cluster, it first waits
// to see whether the cause is a fault of one host, because errors arrive before that is confirmed.
func (j *master) giveUpUnlessExcused(ctx context.Context, why string) {
	if !j.env.ChecksHosts || j.tasks.lostHost == j.store.Attempt() {
		j.giveUp(ctx, why)
		return
	}
	j.evacuation.doomed, j.evacuation.doom = j.store.Attempt(), why
	j.notify(ctx, lifecycle.RestartScheduled)
	j.events.note(eventlog.Waiting, fmt.Sprintf("the job will fail in %v, unless one of its hosts turns out to have a fault", verdictTime))
	j.alarm.delay(verdictTime)
}

// delayElapsed continues after the delay before the next attempt.
func (j *master) delayElapsed(ctx context.Context) error {
	if e := &j.evacuation; e.doom != "" && e.doomed == j.store.Attempt() && j.store.Record().Desired == lifecycle.WantRunning {
		j.giveUp(ctx, e.doom)
		e.doom = ""
		return nil
	}
	return j.fire(ctx, lifecycle.DelayElapsed)
}

// retriesElsewhere reports whether a deployment gets another attempt after a failure, instead of
// being reverted. The TaskManager has told the ResourceManager to avoid it.
func (j *master) retriesElsewhere(f *wire.Failed) bool {
	return f.Local && j.rollout.change.begun(j.store.Record()) && j.evacuation.movesSince(j.epochs.committed) < 2
}

// Evicted records the reason for which the platform has stopped one of the job's TaskManagers.
func (h *Handle) Evicted(taskManager, reason string) {
	h.post(func(_ context.Context, j *master) error {
		j.events.note(eventlog.Evicted, "taskmanager "+taskManager+" was evicted: "+reason)
		return nil
	})
}

// dependencyKeys returns the keys of the dependencies that a job has and others may not.
func dependencyKeys(job *functions.Job) []string {
	keys := slices.Sorted(maps.Keys(wire.Clusters(job)))
	if job.State.Kind() == functions.RedisState {
		keys = append(keys, wire.DependencyRedis)
	}
	return keys
}

// outages has the destinations that the current attempt is waiting for, with the causes.
type outages map[destinationPath]string

type destinationPath struct{ taskManager, cluster string }

// outage records a TaskManager's report. why is empty if the outage has ended.
func (j *master) outage(path destinationPath, why string) {
	if why == "" || !j.tasks.uses(path.taskManager) || !j.life.HasTasks() {
		delete(j.outages, path)
		return
	}
	if j.outages[path] == "" {
		j.events.note(eventlog.Waiting, why)
		j.log.Warn("job is waiting", "for", why)
	}
	j.outages[path] = why
}

// cause describes one outage, the same on every call, or returns "" if there is none.
func (all outages) cause() (why string) {
	for _, cause := range all {
		why = max(why, cause)
	}
	return why
}
