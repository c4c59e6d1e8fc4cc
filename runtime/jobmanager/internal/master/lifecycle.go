package master

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// fire passes an event to the lifecycle and performs its actions, up to the first that fails.
func (j *master) fire(ctx context.Context, e lifecycle.Event) error {
	for _, action := range j.life.Step(e, j.facts()) {
		if err := j.perform(ctx, action); err != nil {
			return err
		}
	}
	return nil
}

// notify is fire for an event whose actions do not touch the storage, and so cannot fail.
func (j *master) notify(ctx context.Context, e lifecycle.Event) {
	for _, action := range j.life.Step(e, j.facts()) {
		j.apply(ctx, action)
	}
}

func (j *master) facts() lifecycle.Facts {
	r, m, c, s := j.store.Record(), j.store.Manifest(), j.rollout.change, j.saver.saving
	f := lifecycle.Facts{
		Desired: r.Desired, Discard: r.Discard, Refused: r.Refused != nil, RecordInDoubt: j.store.RecordInDoubt(),
		Publishing: j.epochs.coordinator != nil && j.epochs.coordinator.Publishing(),
		Unresolved: !j.epochs.starts.open(), Takeover: j.takeover != nil, Deployment: c != nil,
		Asleep: j.sleeper.asleep(), Blocked: needsRegroup(j.store) || j.upstream.blocked() || r.Unconfirmed != nil, Unconfirmed: r.Unconfirmed != nil,
		Restoring: c != nil && c.restore != nil || r.Restoring != nil && (m == nil || r.AwaitsRestore(m)),
		Warming:   j.rollout.warming != nil, Stalled: j.events.waitingFor != "", Saving: s != nil, SavepointDue: s != nil && s.manifest == nil,
	}
	if m != nil {
		f.HasRun, f.Replaying = hasRun(m), len(m.Replay.Files) > 0
		f.LogKnown, f.Empty, f.Final, f.Unpublished = true, m.Number == 0, m.Final, manifests.HasUnpublished(m)
		f.OtherVersion, f.Attempted = !j.store.RunsCurrent(m), c != nil && c.attempted(r, m)
	}
	return f
}

// perform carries out the actions that may touch the storage, and passes the others to apply.
func (j *master) perform(ctx context.Context, action lifecycle.Action) error {
	switch action {
	case lifecycle.ReadLog:
		return j.open(ctx)
	case lifecycle.RecordAttempt:
		return j.recordAttempt(ctx)
	case lifecycle.RecordFinal:
		last := j.store.Repeated()
		last.Final = true
		if err := j.append(ctx, last, lifecycle.WriteFailed); err != nil {
			return err
		}
		return j.fire(ctx, lifecycle.FinalRecorded)
	case lifecycle.ReportBlocked:
		if needsRegroup(j.store) {
			return j.regroup(ctx)
		}
	case lifecycle.RecordStop:
		return j.recordStop(ctx)
	case lifecycle.RecordSleep:
		return j.sleeper.record(ctx)
	case lifecycle.RecordRefusal:
		return j.recordRefusal(ctx)
	case lifecycle.GiveUp:
		j.apply(ctx, action)
		return j.recordOutgrown(ctx)
	case lifecycle.CheckUnsent:
		unsent, err := j.store.Unsent(ctx)
		if err != nil {
			return err
		}
		if len(unsent) > 0 {
			return j.fire(ctx, lifecycle.UnsentFound)
		}
		return j.fire(ctx, lifecycle.NothingUnsent)
	case lifecycle.RevertDeployment:
		return j.revertDeployment(ctx)
	case lifecycle.ReleaseAttempt:
		return j.releaseAttempt(ctx)
	case lifecycle.FirstCheckpoint:
		if j.tasks.starting > 0 { // the held calls will ask for it
			return j.step(ctx, coordinator.FirstBy{At: time.Now().Add(firstCallWait)})
		}
		return j.step(ctx, coordinator.Asked{})
	case lifecycle.UrgentCheckpoint:
		return j.step(ctx, coordinator.Wanted{Urgent: true, Now: !j.epochs.starts.open()})
	case lifecycle.FinalCheckpoint:
		return j.drainCalls(ctx)
	case lifecycle.StopCheckpoints:
		return j.step(ctx, coordinator.Cancelled{})
	}
	j.apply(ctx, action)
	return nil
}

// apply carries out the actions that cannot fail.
func (j *master) apply(ctx context.Context, action lifecycle.Action) {
	switch action {
	case lifecycle.ForgetManifest:
		j.store.ForgetManifest()
	case lifecycle.ForgetClaim:
		j.store.DropClaim()
	case lifecycle.RequestSlots:
		j.requestSlots()
	case lifecycle.StartTasks:
		j.tasks.start(j.rollout.change == nil && j.sleeper.wakesForWrite())
		j.openAttempt()
		r := j.tasks.restored
		j.epochs.coordinator.Recovered(r.Outboxes)
		j.events.note(eventlog.Restored, fmt.Sprintf("from checkpoint %d in %.1f ms; state values: %d, messages: %d, outboxes: %d",
			r.Checkpoint, r.Millis, r.Keys, r.Messages, r.Outboxes))
	case lifecycle.AwaitTasks:
		j.takeover = &takeover{reports: map[string]*wire.Running{}, published: map[string]uint64{}}
		j.events.waitSilently("its tasks to report")
		j.events.note(string(lifecycle.Reconciling), "a new leader is waiting for running tasks to report")
		j.alarm.delay(j.env.Reconcile)
	case lifecycle.DismissTasks:
		j.abandon()
	case lifecycle.CloseAttempt:
		j.handle.Tasks.SetRoute(nil)
		if j.takeover.collecting() {
			j.abandon()
		}
		j.epochs.coordinator, j.takeover = nil, nil
	case lifecycle.HaltTasks:
		j.store.BeginHalt()
		j.tasks.halt()
	case lifecycle.SkipHalt:
		j.tasks.workers = nil
		j.inbox.Put(func(ctx context.Context) error { return j.fire(ctx, lifecycle.TasksHalted) })
	case lifecycle.RetryLater:
		j.alarm.delay(retryDelay)
	case lifecycle.ConsultStrategy:
		j.restartLater(ctx)
	case lifecycle.GiveUp:
		j.giveUp(ctx, j.status.fatal)
	case lifecycle.ReportRunning:
		j.status.lastError = ""
		j.events.note(string(lifecycle.Running), fmt.Sprintf("checkpoint %d is the first of this attempt", j.store.Manifest().Number))
	case lifecycle.ReportBlocked:
		j.upstream.report()
	case lifecycle.ReportDrained:
		j.events.note(eventlog.Drained, "the JobManager is shutting down; the next one will resume the job")
	default:
		panic("jobmanager: unexpected lifecycle action " + action)
	}
}

// recordAttempt writes the next attempt's number to the log before any of its tasks run.
func (j *master) recordAttempt(ctx context.Context) error {
	j.abandon()
	j.outgrown = ""
	if r := j.store.Record(); r.Outgrown != "" && r.Desired == lifecycle.WantRunning {
		j.status.lastError, j.status.fatal = r.Outgrown, "still failed: "+r.Outgrown
		return j.fire(ctx, lifecycle.FatalError)
	}
	if err := j.env.Policy.AdmitStart(j.store.Record(), j.store.Manifest()); err != nil {
		j.log.Warn("the namespace's policy does not allow the job to start", "err", err)
		j.status.lastError, j.status.fatal = err.Error(), err.Error()
		return j.fire(ctx, lifecycle.FatalError)
	}
	if waits, err := j.staggerStart(ctx); waits || err != nil {
		return err
	}
	if j.life.Phase() == lifecycle.Idle { // else tasks that have just ended would go from running to scheduled
		j.events.updateTasks("the next attempt is starting")
	}
	if err := j.rewriter.applyRewrites(ctx); err != nil {
		return err
	}
	previous := j.store.Manifest()
	next := j.store.NextAttempt()
	j.sleeper.excuse(previous, next)
	if err := j.append(ctx, next, lifecycle.WriteFailed); err != nil {
		return err
	}
	j.events.attemptRecorded(previous)
	j.events.stopWaiting()
	return j.fire(ctx, lifecycle.AttemptRecorded)
}

func (j *master) requestSlots() {
	if !j.tasks.requestSlots(j.rollout.change != nil) {
		j.resourcesLost()
	}
}

// openAttempt starts routing calls to the tasks and coordinating their checkpoints.
func (j *master) openAttempt() {
	j.epochs.aligner, j.epochs.drain, j.events.witnessed = aligner{}, callDrain{}, true
	j.events.stopWaiting()
	j.tasks.since = time.Now()
	j.epochs.assignCompaction()
	j.handle.latest.Store(j.store.Manifest())
	j.handle.Tasks.SetRoute(&tasklink.Route{Attempt: j.store.Attempt(), Places: j.tasks.placeOf, Groups: j.store.Version().Job.KeyGroups, Log: j.store.Log()})
	j.epochs.coordinator = coordinator.New(j.store.Version().Job.Checkpoints.Interval, j.env.Cores, slices.Collect(maps.Keys(j.tasks.workers)))
}

// releaseAttempt cleans up after all tasks have halted.
func (j *master) releaseAttempt(ctx context.Context) error {
	clear(j.outages)
	j.handle.attemptEnded(j.store.Attempt())
	j.env.Quotas.Place(j.name, nil)
	j.store.ReleaseAttempt()
	if err := j.advance(ctx, j.rollout.attemptEnded()); err != nil {
		return err
	}
	return j.fire(ctx, lifecycle.AttemptReleased)
}

// recordStop writes a final manifest, so that the job also stays stopped after a JobManager
// restart.
func (j *master) recordStop(ctx context.Context) error {
	j.abandon()
	if r, detail := j.store.WithDiscardNote(ctx); r != nil {
		j.log.Warn("output discarded", "what", detail)
		j.events.note(eventlog.OutputDiscarded, detail)
		if err := j.save(ctx, r); err != nil {
			return err
		}
	}
	j.warnOfRefusals()
	if last := j.store.StopManifest(); last != nil {
		if err := j.append(ctx, last, lifecycle.WriteFailed); err != nil {
			return err
		}
	}
	// If a power failure lost the manifest, the job would run past a savepoint of its final state.
	if err := j.store.Sync(ctx); err != nil {
		return err
	}
	j.notify(ctx, lifecycle.StopRecorded)
	j.events.stopWaiting()
	j.events.stopped()
	return nil
}

// recordRefusal suspends a job whose committed output a broker permanently refuses. A restart would
// not help, and only an operator may decide to divert the record.
func (j *master) recordRefusal(ctx context.Context) error {
	r := *j.store.Record()
	r.Desired, r.Refused, r.Diverting = lifecycle.WantSuspended, j.store.Refused(), j.store.Diverting()
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.notify(ctx, lifecycle.RefusalRecorded)
	detail := fmt.Sprintf("record %d of outbox %d in lane %s was rejected: run weir outbox divert %s %s, or fix topic %s and run weir resume %s",
		r.Refused.Record, r.Refused.Number, r.Refused.Lane, j.name, r.Refused.Lane, r.Refused.Topic, j.name)
	if r.Refused.Large {
		detail += "; if that is the dead-letter topic, divert omits the record's value"
	}
	j.events.note(string(lifecycle.Suspended), detail)
	return nil
}

// revertDeployment undoes a deployment whose first attempt failed. The job returns to its previous
// version and state, and a new job is deleted. If that cannot be written, the new version stays.
func (j *master) revertDeployment(ctx context.Context) error {
	c, cause := j.rollout.change, j.rollout.change.failure
	if c.previous == 0 {
		err := j.discard(ctx)
		if j.life.Done() {
			j.rollout.finish(api.DeployedView{}, cause)
		}
		return err
	}
	r := *j.store.Record()
	r.Revert(&c.before)
	r.RemoveReceipt(c.request)
	r.Restoring = c.revertedRestore(j.store)
	r.Refused = j.store.Refused() // the refused record may have been published by now
	if err := j.save(ctx, &r); err != nil {
		return err
	}
	j.restarts = lifecycle.RestartStrategy{Policy: j.store.Version().Job.Restart}
	j.events.note(eventlog.TakenBack, fmt.Sprintf("version %d: %v", c.version, cause))
	if down := r.Desired != lifecycle.WantRunning; down || c.failed != "" {
		j.rollout.finish(api.DeployedView{}, fmt.Errorf("reverted to version %d, and the job remains stopped: %w", c.previous, cause))
		if down {
			return j.fire(ctx, lifecycle.Reverted)
		}
		j.status.lastError = c.failed
		j.giveUp(ctx, "still failed: "+c.failed)
		return nil
	}
	j.rollout.finish(api.DeployedView{}, fmt.Errorf("reverted to version %d: %w", c.previous, cause))
	return j.fire(ctx, lifecycle.Reverted)
}
