package taskmanager

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// A job avoids a TaskManager on which it has failed to start for firstAvoidance. That doubles with
// each further failure, because the only test is another try.
const (
	firstAvoidance = time.Minute
	maxAvoidance   = 24 * time.Hour
)

// stallTicks is the number of heartbeats after which a blocked restore counts as a failure, and a
// running attempt as a success.
const stallTicks = 10

// errPeerLost is the failure of an attempt that may be another TaskManager's fault.
var errPeerLost = errors.New("lost the connection to other tasks")

// loadError is a failure to load a version's modules or secrets. The JobManager has loaded the same
// modules, so another TaskManager is likely to succeed.
type loadError struct{ error }

func (e loadError) Unwrap() error { return e.error }

// startFailures covers the faults for which there is no check, by job UID: the job could not load a
// module, open a connector or restore its state here, although all its dependencies pass their checks.
type startFailures map[string]*startFailure

type startFailure struct {
	cause     string
	condition wire.Condition // wire.Down while a restore is stalled, which makes the tasks leave
	until     time.Time
	count     int
}

func (all startFailures) has(uid string) bool {
	return all[uid] != nil && time.Now().Before(all[uid].until)
}

func (all startFailures) checks() (checks []wire.Check) {
	for _, uid := range slices.Sorted(maps.Keys(all)) {
		if f := all[uid]; all.has(uid) {
			fault := wire.Fault{Dependency: "job", Cause: f.cause, JobOnly: true}
			checks = append(checks, wire.Check{Key: wire.JobDependency(uid), Condition: f.condition, Fault: fault})
		}
	}
	return checks
}

// explained reports whether a dependency of a job has failed its checks recently. Those then decide
// whether the job moves.
func (h *health) explained(needs []wire.Dependency) bool {
	return h.monitor.Troubled(func(key string) bool {
		return wire.NeededByAll(key) || slices.ContainsFunc(needs, func(d wire.Dependency) bool { return d.Key == key })
	})
}

// startFailed records that a job could not start here.
func (h *health) startFailed(uid, name, cause string, condition wire.Condition) {
	f := h.starts[uid]
	if f == nil {
		f = &startFailure{}
		h.starts[uid] = f
	}
	f.count++
	f.cause = fmt.Sprintf("job %s cannot start on %s: %s", name, h.manager.endpoint.Name(), cause)
	f.condition, f.until = condition, time.Now().Add(backoff.Delay(firstAvoidance, maxAvoidance, f.count))
}

// watchStart notices that an attempt has started, or that its restore makes no progress.
func (h *health) watchStart(dep *deployment) {
	uid := dep.worker.attempt.Job
	switch {
	case h.manager.config.Host == nil:
	case dep.worker.gateway.running.Load() != nil:
		dep.running++
		if dep.stalled || dep.running == stallTicks {
			dep.stalled = false
			delete(h.starts, uid)
		}
	case dep.stalled || h.explained(dep.needs):
	default:
		if cause := h.obstacle(dep); cause != "" {
			dep.stalled = true
			h.startFailed(uid, dep.name, "its restore makes no progress: "+cause, wire.Down)
		}
	}
}

// obstacle returns what has blocked an attempt's restore for stallTicks, or "". The storage measures
// that time itself.
func (h *health) obstacle(dep *deployment) string {
	if w := h.manager.watches[dep.worker.attempt.Job]; w != nil && w.Condition().Outage {
		return "the checkpoint storage " + w.Condition().Problem
	}
	cause := ""
	if delay := dep.worker.laneDelay.Load(); delay != nil {
		cause = (*delay)()
	}
	dep.delayed++
	if cause == "" {
		dep.delayed = 0
	}
	if dep.delayed < stallTicks {
		return ""
	}
	return cause
}

// attemptEnded records the outcome of an attempt that has not started.
func (h *health) attemptEnded(dep *deployment) {
	uid := dep.worker.attempt.Job
	if f := h.starts[uid]; f != nil {
		f.condition = wire.Degraded
	}
	if dep.failedToStart && !h.explained(dep.needs) {
		h.startFailed(uid, dep.name, dep.failed.Error, wire.Degraded)
	}
}

// prefetchFailure is the response to a warm-up that could not load a job's modules or state.
type prefetchFailure struct {
	*wire.Warmed
	job string
}

// prefetchFailed makes the job avoid this TaskManager before the JobManager chooses again.
func (h *health) prefetchFailed(f prefetchFailure) {
	if !h.explained(nil) {
		h.startFailed(f.Job, f.job, f.Error, wire.Degraded)
	}
	h.manager.offer()
	h.manager.toJobManager(f.Warmed)
}
