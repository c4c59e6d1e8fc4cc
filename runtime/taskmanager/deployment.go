package taskmanager

import (
	"context"
	"errors"
	"runtime/pprof"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/publisher"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// deployment is the Manager's record of one attempt. It belongs to the Manager's goroutine.
type deployment struct {
	worker        *worker
	cancel        context.CancelFunc
	slots         int
	group         string // the job's slot group
	name          string // of the job
	needs         []wire.Dependency
	outages       map[string]bool // by key: the JobManager was told that the destination is down
	progress      progress
	invocations   map[int]uint64 // by task, at the last idle check
	busy          time.Duration  // of all its tasks, when the saturation was last measured
	hung          int            // heartbeats for which storage has delayed the attempt's end
	forwarded     uint64         // sequence number of the last log line sent
	halting       bool           // the JobManager asked it to end
	orphaned      bool           // it is ending because the JobManager was lost
	failed        *wire.Failed   // set by the worker's goroutine just before it ends
	failedToStart bool           // set with failed, if another TaskManager might have succeeded
}

// deploy starts an attempt and cancels the job's earlier ones.
func (m *Manager) deploy(ctx context.Context, d *wire.Deploy) {
	if m.deployments[d.Attempt] != nil {
		return
	}
	for _, dep := range m.byJob[d.Attempt.Job] {
		if dep.worker.attempt.Attempt < d.Attempt.Attempt { // the JobManager that should have halted it is gone
			dep.cancel()
		}
	}
	delete(m.failures, d.Attempt.Job)
	ctx, cancel := context.WithCancel(ctx)
	m.front.expect(d.Attempt.Job, &d.Version.Job)
	dep := &deployment{
		worker: newWorker(m, d), cancel: cancel, slots: len(d.Tasks), group: d.Version.Job.Placement.Group(),
		name: d.Version.Job.Name, needs: dependenciesOf(d, m.endpoint.Name()), outages: map[string]bool{}, invocations: map[int]uint64{},
	}
	dep.worker.retained, dep.worker.standby = m.kept[d.Attempt.Job], m.takeStandby(d)
	dep.worker.promoted = m.spare.promote(ctx, d)
	delete(m.kept, d.Attempt.Job)
	m.deployments[d.Attempt] = dep
	m.byJob[d.Attempt.Job] = append(m.byJob[d.Attempt.Job], dep)
	ctx = pprof.WithLabels(ctx, pprof.Labels("job", d.Version.Job.Name))
	m.group.Go(func() error {
		defer cancel()
		pprof.SetGoroutineLabels(ctx)                                      // inherited by the attempt's goroutines
		if err := dep.worker.run(ctx, d); err != nil && ctx.Err() == nil { // it was not cancelled
			err = dep.worker.storage.explain(ctx, err)
			dep.worker.log.Error("attempt ended", "err", err)
			wire.ReportStorage(d.Attempt, storagewatch.From(ctx), m.toJobManager)
			dep.failed = failure(d.Attempt, err)
			starting := dep.worker.phase < deployed && !dep.failed.Fatal && dep.failed.Refused == nil && !errors.Is(err, errPeerLost)
			dep.failedToStart = m.config.Host != nil && (starting || dep.failed.Denied) // credentials are per host
			dep.failed.Local = dep.failedToStart && errors.As(err, &loadError{})
			if !dep.avoided() {
				m.toJobManager(dep.failed)
			}
		}
		m.ended.Put(dep)
		return nil
	})
}

// avoided reports whether the job's next attempt should avoid this TaskManager. The ResourceManager must
// then get an offer before the JobManager learns of the failure.
func (d *deployment) avoided() bool { return d.failedToStart || d.worker.storage.guard.err() != nil }

// failure describes an attempt's error for the JobManager, including whether a restart can fix it.
func failure(attempt wire.Attempt, err error) *wire.Failed {
	failed := &wire.Failed{Attempt: attempt, Error: err.Error(), Denied: errors.Is(err, router.ErrAuth), NoSecret: lacksSecret(err)}
	for _, lasting := range []error{plan.ErrFatal, router.ErrTopicGone, router.ErrTruncated, router.ErrUnreadable, router.ErrMarker, router.ErrAuth, router.ErrStart,
		router.ErrOtherCluster, statestore.ErrFull, checkpoint.ErrDamaged, checkpoint.ErrNewer, checkpoint.ErrNotExist} {
		failed.Fatal = failed.Fatal || errors.Is(err, lasting)
	}
	if errors.Is(err, router.ErrOtherCluster) {
		failed.Error += "; restore the address, or move the job: weir deploy --dry-run shows how"
	}
	failed.Outgrown = errors.Is(err, plan.ErrFatal) && errors.Is(err, membudget.ErrNoMemory)
	var refused *router.Refused
	var lane *publisher.LaneError
	if errors.As(err, &refused) && errors.As(err, &lane) && refused.Number > 0 {
		failed.Refused = &wire.Refused{Lane: lane.Lane, Number: refused.Number, Record: refused.Record, Topic: refused.Topic, Cause: refused.Err.Error(),
			Large: errors.Is(err, router.ErrTooLarge)}
	}
	return failed
}

// halt cancels an attempt. Halted is sent once its tasks have ended.
func (m *Manager) halt(h *wire.Halt) {
	delete(m.failures, h.Attempt.Job)
	dep := m.deployments[h.Attempt]
	if dep == nil {
		m.toJobManager(&wire.Halted{Attempt: h.Attempt})
		return
	}
	dep.halting = true
	dep.worker.halt(dep.cancel)
}

func (m *Manager) remove(dep *deployment) {
	job := dep.worker.attempt.Job
	delete(m.deployments, dep.worker.attempt)
	m.byJob[job] = slices.DeleteFunc(m.byJob[job], func(other *deployment) bool { return other == dep })
	if len(m.byJob[job]) == 0 {
		delete(m.byJob, job)
	}
}

// reap removes the attempts that have ended.
func (m *Manager) reap() {
	for _, dep := range m.ended.Take(nil) {
		m.remove(dep)
		for m.forwardLogs(dep) {
		}
		m.reportUsage()
		m.keep(dep.worker)
		if g := dep.worker.storage.guard; g.err() != nil && m.watches[g.job] != nil { // a deleted job has no manifests
			m.withdrawSlots(g)
		}
		m.health.attemptEnded(dep)
		if dep.avoided() {
			m.offer()
			if dep.failed != nil {
				m.toJobManager(dep.failed)
			}
		}
		if dep.halting {
			m.toJobManager(&wire.Halted{Attempt: dep.worker.attempt, Sent: dep.worker.sent})
		}
		if dep.failed != nil && !dep.halting {
			m.failures[dep.worker.attempt.Job] = dep.failed
		}
		if dep.orphaned || dep.failed != nil && m.config.Host != nil { // report unreachable peers before the next placement
			m.offer()
		}
	}
	m.sayLeft()
}
