package taskmanager

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// A job avoids a TaskManager on which it has failed for firstAvoidance. That doubles with
// each further failure, because the only test is another try.
const (
	firstAvoidance = time.Minute
	maxAvoidance   = 24 * time.Hour
)

// stallTicks is the number of heartbeats after which a blocked attempt counts as a failure, and one
// that keeps committing as a success.
const stallTicks = 10

// errPeerLost is the failure of an attempt that may be another TaskManager's fault.
var errPeerLost = errors.New("lost the connection to other tasks")

// loadError is a failure to load a version's modules or secrets. The JobManager has loaded the same
// modules, so another TaskManager is likely to succeed.
type loadError struct{ error }

func (e loadError) Unwrap() error { return e.error }

// jobFaults covers the faults for which there is no check, by job UID: the job could not start
// here, or has stalled, although all its dependencies pass their checks.
type jobFaults map[string]*jobFault

type jobFault struct {
	cause     string
	condition wire.Condition // wire.Down while an attempt is stalled, which makes the tasks leave
	until     time.Time
	count     int
}

func (all jobFaults) has(uid string) bool {
	return all[uid] != nil && time.Now().Before(all[uid].until)
}

func (all jobFaults) checks() (checks []wire.Check) {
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
func (h *health) explained(uid string, needs []wire.Dependency) bool {
	return h.monitor.Troubled(func(key string) bool {
		return wire.NeededByAll(key) || slices.ContainsFunc(needs, func(d wire.Dependency) bool {
			return key == d.Key || key == wire.LoginDependency(uid, d.Key)
		})
	})
}

// blame records a job's failure here.
func (h *health) blame(uid, cause string, condition wire.Condition) {
	f := h.jobs[uid]
	if f == nil {
		f = &jobFault{}
		h.jobs[uid] = f
	}
	f.count++
	f.cause, f.condition, f.until = cause, condition, time.Now().Add(backoff.Delay(firstAvoidance, maxAvoidance, f.count))
}

func (h *health) cannotStart(uid, name, cause string) {
	h.blame(uid, fmt.Sprintf("job %s cannot start on %s: %s", name, h.manager.endpoint.Name(), cause), wire.Degraded)
}

// progress counts the heartbeats of an attempt.
type progress struct {
	sinceCommit int
	commits     int  // heartbeats with a commit
	delayed     int  // consecutive ones before the start at which an egress was slow
	stalled     bool // that was reported
}

// committed records a commit of the attempt. Repeated commits show that the job works here.
func (h *health) committed(dep *deployment) {
	p := &dep.progress
	if p.sinceCommit > 0 {
		p.commits++
	}
	if p.stalled || p.commits == stallTicks {
		delete(h.jobs, dep.worker.attempt.Job)
	}
	p.sinceCommit, p.stalled = 0, false
}

// watchProgress reports an attempt that is blocked although its dependencies pass their checks.
func (h *health) watchProgress(dep *deployment) {
	uid, p := dep.worker.attempt.Job, &dep.progress
	delayed := dep.worker.delayedClusters()
	p.sinceCommit++
	p.delayed++
	if len(delayed) == 0 || dep.worker.gateway.running.Load() != nil { // a locked table must not move a running job
		p.delayed = 0
	}
	if h.manager.config.Host == nil || p.stalled || p.sinceCommit < stallTicks || h.explained(uid, dep.needs) {
		return
	}
	cause := ""
	if w := h.manager.watches[uid]; w != nil && w.Condition().Outage {
		cause = "the checkpoint storage " + w.Condition().Problem
	} else if p.delayed >= stallTicks {
		cause = delayOf(delayed[0].Egress)
	}
	if cause != "" {
		p.stalled = true
		h.blame(uid, fmt.Sprintf("job %s makes no progress on %s: %s", dep.name, h.manager.endpoint.Name(), cause), wire.Down)
	}
}

// attemptEnded records the outcome of an attempt.
func (h *health) attemptEnded(dep *deployment) {
	uid := dep.worker.attempt.Job
	if f := h.jobs[uid]; f != nil {
		f.condition = wire.Degraded
	}
	if dep.failedToStart && !h.explained(uid, dep.needs) {
		h.cannotStart(uid, dep.name, dep.failed.Error)
	}
}

// prefetchFailure is the response to a warm-up that could not load a job's modules or state.
type prefetchFailure struct {
	*wire.Warmed
	job string
}

// prefetchFailed makes the job avoid this TaskManager before the JobManager chooses again.
func (h *health) prefetchFailed(f prefetchFailure) {
	if !h.explained(f.Job, nil) {
		h.cannotStart(f.Job, f.job, f.Error)
	}
	h.manager.offer()
	h.manager.toJobManager(f.Warmed)
}
