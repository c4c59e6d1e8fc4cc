package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// broken ends the term after a storage error. A new term normally reads the log again. If the log
// is corrupt or has another writer, the job fails and an operator decides.
func (j *master) broken(ctx context.Context, err error) {
	j.events.note(kindOf(err), err.Error())
	j.store.claimed, j.store.outdated = false, true
	j.status.lastError = err.Error()
	switch {
	case errors.Is(err, errOvertaken):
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

// kindOf returns the event kind for an error that ends a term.
func kindOf(err error) string {
	if errors.Is(err, errOvertaken) {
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
	j.status.lastError, j.events.failedIn = f.Error, append(j.events.failedIn, f.TaskManager)
	j.events.note(eventlog.Failed, f.Error)
	j.log.Warn("attempt failed", "attempt", j.store.attempt.Attempt, "err", f.Error)
	// A version being deployed has committed nothing, so a refused record is not its fault.
	if c := j.rollout.change; c != nil && f.Refused == nil && (!c.swap || c.begun(j.store.record)) {
		c.failure = status.Error(status.Invalid, "version-does-not-run", "the version failed to start", f.Error)
		j.notify(ctx, event)
		return
	}
	j.rollout.finish(api.DeployedView{}, fmt.Errorf("attempt %d failed: %s", j.store.attempt.Attempt, f.Error))
	switch {
	case f.Refused != nil:
		j.store.refusedRecord, event = f.Refused, lifecycle.OutputRefused
	case f.Denied && j.store.manifest != nil && j.store.manifest.LastEpoch() > 0:
	// Brokers refuse valid credentials during rolling restarts and authorizer outages, so a job
	// that has run follows its restart strategy.
	case f.Fatal:
		j.status.fatal, event = "a restart cannot help: "+f.Error, lifecycle.FatalError
	}
	j.notify(ctx, event)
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
	j.tasks.lostHost = j.store.attempt
	if j.tasks.uses(taskManager) {
		j.failed(ctx, &wire.Failed{Attempt: j.store.attempt, TaskManager: taskManager, Error: "taskmanager " + taskManager + " is lost"}, lifecycle.TaskFailed)
	}
	delete(j.tasks.workers, taskManager)
	j.store.sent = false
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
	delay, ok := j.excused.next(j.handle, j.epochs.committed)
	if !ok {
		if j.tasks.lostHost == j.store.attempt {
			j.restarts.HostLost(time.Now(), j.tasks.since)
		}
		delay, ok = j.restarts.Next(time.Now(), j.tasks.since, rand.Float64())
	}
	j.tasks.since = time.Time{}
	if !ok {
		j.giveUp(ctx, fmt.Sprintf("restart strategy %s: %s", j.restarts.Policy.Strategy, j.status.lastError))
		return
	}
	if j.spares.skipsDelay() {
		delay = 0
	}
	j.status.restarts++
	j.notify(ctx, lifecycle.RestartScheduled)
	j.events.restarted(string(lifecycle.Restarting), fmt.Sprintf("the next attempt starts in %v", delay.Round(time.Millisecond)))
	j.alarm.delay(delay)
}

// giveUp leaves the job failed until a user restarts it.
func (j *master) giveUp(ctx context.Context, why string) {
	j.notify(ctx, lifecycle.GaveUp)
	j.events.note(eventlog.GaveUp, why)
	j.rollout.finish(api.DeployedView{}, fmt.Errorf("job %s has failed: %s", j.name, why))
}

// probed handles the result of a TaskManager's Kafka probe. If only that TaskManager is cut off,
// the job reserves slots elsewhere.
func (j *master) probed(ctx context.Context, w clusterPath, why string) {
	if !j.tasks.uses(w.taskManager) || !j.life.HasTasks() {
		why = ""
	}
	j.outages.report(ctx, w, why, func() {
		if _, o := j.outageToEscape(); o != nil {
			j.env.Endpoint.Send(j.env.Resources, &wire.Reserve{Attempt: j.store.attempt, Evade: true})
		}
	})
}

// outageToEscape returns an outage that the tasks should move away from now, or nil. A takeover or a
// deployment has priority, unless the deployment waits for a checkpoint that the outage blocks.
func (j *master) outageToEscape() (clusterPath, *outage) {
	if !j.life.HasTasks() || j.takeover != nil {
		return clusterPath{}, nil
	}
	if c := j.rollout.change; c != nil && !c.swap && (!c.begun(j.store.record) || j.store.manifest.Version == c.version) {
		return clusterPath{}, nil
	}
	return j.outages.isolated()
}

// evacuate moves the tasks to the reserved slots without a final checkpoint, whose output could not be
// published. If the move is no longer needed, it releases the reservation.
func (j *master) evacuate(ctx context.Context) {
	if w, o := j.outageToEscape(); o != nil {
		j.failed(ctx, &wire.Failed{Attempt: j.store.attempt, TaskManager: w.taskManager, Error: o.why + "; the JobManager can reach it"}, lifecycle.Evacuated)
	} else if j.life.Phase() != lifecycle.Halting && (j.rollout.change == nil || j.rollout.change.swap) { // otherwise a newer request replaces the reservation
		j.env.Endpoint.Send(j.env.Resources, &wire.Reserve{Attempt: j.store.attempt})
	}
}

const (
	// probeTimeout bounds the JobManager's probe. It is shorter than a TaskManager's, so that every
	// report gets a probe.
	probeTimeout = 4 * time.Second
	// isolatedAfter is the number of consecutive successful probes that prove a TaskManager is cut
	// off. One is not enough, because the cluster may just have recovered.
	isolatedAfter = 2
)

// clusterPath is the network path from a TaskManager to a Kafka cluster.
type clusterPath struct{ taskManager, cluster string }

// outage is a path on which no broker responds.
type outage struct {
	why     string // the last reported cause
	probing bool   // the JobManager is probing
	alone   int    // its consecutive successful probes
}

func clusterKeys(job *functions.Job) []string { return slices.Sorted(maps.Keys(wire.Clusters(job))) }

// outageTracker keeps the outages of the current attempt, and probes each cluster from the
// JobManager to find out whether only one TaskManager is cut off.
type outageTracker struct {
	handle *Handle
	store  *jobStore
	events *recorder

	current map[clusterPath]*outage
}

// report records the result of a TaskManager's probe; why is empty if it succeeded. If the
// JobManager can reach the cluster, isolated is called later in the master's goroutine.
func (t *outageTracker) report(ctx context.Context, w clusterPath, why string, isolated func()) {
	if why == "" {
		delete(t.current, w)
		return
	}
	o := t.current[w]
	if o == nil {
		o = &outage{}
		t.current[w] = o
		t.events.note(eventlog.Waiting, why)
		t.handle.log.Warn("job is waiting", "for", why)
	}
	o.why = why
	cluster, needed := wire.Clusters(&t.store.version().Job)[w.cluster]
	if o.probing || !needed || t.handle.env.Reach == nil {
		return
	}
	o.probing = true
	t.handle.env.Background.Go(func() error {
		_, err, _ := t.handle.env.probes.Do(w.cluster, func() (any, error) {
			limited, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			return nil, t.handle.env.Reach(limited, cluster)
		})
		t.handle.inbox.Put(func(context.Context) error {
			if o.probing = false; err != nil {
				o.alone = 0
				return nil
			}
			o.alone++
			isolated()
			return nil
		})
		return nil
	})
}

// isolated returns an outage that affects the TaskManager but not the JobManager, or nil.
func (t *outageTracker) isolated() (clusterPath, *outage) {
	for w, o := range t.current {
		if o.alone >= isolatedAfter {
			return w, o
		}
	}
	return clusterPath{}, nil
}

// cause describes one outage, the same on every call, or returns "" if there is none.
func (t *outageTracker) cause() (why string) {
	for _, o := range t.current {
		why = max(why, o.why)
	}
	return why
}

func (t *outageTracker) reset() { clear(t.current) }
