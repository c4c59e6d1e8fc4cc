package master

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// wakeLead is how long before a timer or schedule a job wakes, so that it has time to restore.
	wakeLead = 2 * time.Second
	// clockCheck limits one wait for that time, because timers ignore changes of the wall clock.
	clockCheck = time.Minute
	// quotaRetry is the pause if a job has lost the room that it was given in its namespace's quota.
	quotaRetry = time.Second
	// inputLimit is how long a job that woke for new records stays awake until it has read one.
	// Otherwise a slow consumer could be sent back to sleep every time.
	inputLimit = 10 * time.Second
	// firstCallWait is how long the first checkpoint of a wake waits for a call to ask for it. The
	// call may be refused or slow, and an older TaskManager gets it only after that checkpoint.
	firstCallWait = 100 * time.Millisecond
)

// sleeper scales a job to zero and wakes it. It belongs to the master's goroutine.
//
// Sleeping is a restart with a pause between the final checkpoint and the next attempt, so it has
// the same exactly-once guarantee. The desired state stays "running". The record notes the sleep
// only after that checkpoint, so a crash at any earlier point leaves the job awake.
type sleeper struct {
	*core
	events *recorder
	status *jobStatus

	quiet     *wire.Quiet // of the last checkpoint; nil if that had pending work
	preparing bool        // between prepare and confirm
	sleeping  bool        // the job has no tasks until it wakes
	requested bool        // a request is waiting for the job to run
	forInput  bool        // the job woke because an ingress has records

	early   wire.Attempt // another job needs the slots of this attempt
	leaving wire.Attempt // this attempt ends in order to sleep
	woke    time.Time    // the first request to wake from the sleep after leaving
	hurried chan bool    // to the autoscaler; true if the job must first read a record

	autoscaler, watcher, retrier routine
}

// routine is a goroutine that runs while a condition holds.
type routine struct{ cancel context.CancelFunc }

func (r *routine) start(ctx context.Context, env *Factory, run func(context.Context)) {
	ctx, r.cancel = context.WithCancel(ctx)
	env.Background.Go(func() error { run(ctx); return nil })
}

func (r *routine) stop() {
	if r.cancel != nil {
		r.cancel()
		r.cancel = nil
	}
}

// asleep reports whether the record's sleep is still in effect. Any later attempt ends it.
func (s *sleeper) asleep() bool {
	sleep, m := s.store.Record().Sleep, s.store.Manifest()
	return sleep != nil && m != nil && m.Final && m.Attempt == sleep.Attempt && !s.requested
}

// committed notes whether a checkpoint holds pending work.
func (s *sleeper) committed(e *coordinator.Epoch) {
	s.quiet = &wire.Quiet{}
	for _, ack := range e.Acks {
		if ack.Quiet == nil {
			s.quiet = nil
			return
		}
		s.quiet.Add(ack.Quiet)
	}
}

// nothingDue reports whether the job has no work now or in the next few seconds.
func (s *sleeper) nothingDue() bool {
	return !s.requested && s.quiet != nil && (s.quiet.Due == 0 || time.Until(time.UnixMilli(s.quiet.Due)) > 2*wakeLead)
}

// undisturbed reports whether the job may sleep, is healthy, and is not being changed.
func (s *sleeper) undisturbed() bool {
	job := &s.store.Version().Job
	return job.ScalesToZero() && !job.Bounded() && (len(job.Ingresses) == 0 || s.handle.env.AwaitInput != nil) &&
		s.gate.allows(lifecycle.OpSleep) && s.status.waitReason() == ""
}

// prepare starts holding calls if the job can sleep, and reports whether confirm must follow.
func (s *sleeper) prepare() bool {
	s.preparing = s.undisturbed() && s.nothingDue()
	// Work can end without causing a checkpoint. So does the alarm of a canceled or replaced timer.
	outdated := s.quiet == nil || s.quiet.Due != 0 && s.quiet.Due < time.Now().UnixMilli()
	if outdated && s.undisturbed() {
		wanted := coordinator.Wanted{Now: s.early == s.store.Attempt()}
		s.handle.inbox.Put(func(ctx context.Context) error { return s.driver.step(ctx, wanted) })
	}
	return s.preparing
}

// hurry has the autoscaler check now whether the job is idle.
func (s *sleeper) hurry() {
	if s.fallingAsleep() {
		return
	}
	select {
	case s.hurried <- s.forInput && time.Since(s.status.tasks.since) < inputLimit:
		s.early = s.store.Attempt()
	default:
	}
}

// fallingAsleep reports whether the job is taking its final checkpoint before a sleep, or halting.
func (s *sleeper) fallingAsleep() bool {
	return s.leaving == s.store.Attempt() && (s.life.Finishing() || s.life.Phase() == lifecycle.Halting)
}

// confirm starts the final checkpoint if the tasks are still idle.
func (s *sleeper) confirm(ctx context.Context, idle bool) error {
	s.preparing = false
	if !idle || !s.undisturbed() || !s.nothingDue() {
		return nil
	}
	s.leaving, s.forInput, s.woke = s.store.Attempt(), false, time.Time{}
	return s.driver.fire(ctx, lifecycle.Sleep)
}

// record stores the sleep after the tasks have halted, unless work has arrived meanwhile.
func (s *sleeper) record(ctx context.Context) error {
	if !s.nothingDue() {
		s.events.note(eventlog.Waking, "work arrived during the final checkpoint")
		return s.driver.fire(ctx, lifecycle.Resume)
	}
	r := *s.store.Record()
	r.Sleep = &registry.Sleep{Attempt: s.store.Attempt().Attempt, Quiet: *s.quiet}
	if err := s.driver.save(ctx, &r); err != nil {
		return err
	}
	detail := fmt.Sprintf("idle for %v", s.store.Version().Job.Autoscale.WithDefaults().IdleAfter)
	if s.early == s.store.Attempt() {
		detail = "idle, and another job needs its slots"
	}
	if r.Sleep.Due != 0 {
		detail += "; the next timer or schedule is due at " + time.UnixMilli(r.Sleep.Due).UTC().Format(time.RFC3339)
	}
	s.events.noteResult(string(lifecycle.Sleeping), detail)
	return s.driver.fire(ctx, lifecycle.SleepRecorded)
}

// wake starts a sleeping job. One that is going to sleep starts again instead.
func (s *sleeper) wake(ctx context.Context, why string) error {
	s.requested = true
	if s.life.State() != lifecycle.Sleeping {
		return nil
	}
	if s.woke.IsZero() {
		s.woke = time.Now()
	}
	ledger, usage := s.handle.env.Quotas, quotas.UsageOf(&s.store.Version().Job, true)
	if ledger.Queued(s.handle.Name, usage) {
		s.awaitQuota(ctx, usage, why)
		return nil
	}
	release, err := ledger.Reserve(s.handle.Name, usage)
	if err != nil {
		s.awaitQuota(ctx, usage, why)
		return nil
	}
	defer release()
	s.setSleeping(false)
	s.events.note(eventlog.Waking, why)
	return s.driver.fire(ctx, lifecycle.Resume)
}

// excuse keeps a sleep from counting as downtime in the manifest of the next attempt. If the sleep began
// under another leader, the input may have been unwatched since.
func (s *sleeper) excuse(previous, next *checkpoint.Manifest) {
	if s.leaving.Job != "" && s.leaving.Attempt == previous.Attempt && !s.woke.IsZero() {
		facts.Woke(next, s.woke)
	}
}

// wakesForWrite reports whether a held call needs a checkpoint, which can then be the attempt's first.
func (s *sleeper) wakesForWrite() bool { return s.requested && s.env.Calls.HoldsWrite(s.handle) }

// awaitQuota repeats a wake when the namespace's quota has room, unless the sleep ends first.
func (s *sleeper) awaitQuota(ctx context.Context, usage quotas.Usage, why string) {
	if s.retrier.cancel != nil {
		return
	}
	reason := "room in the quota of namespace " + s.store.Version().Job.Namespace + "; raise the quota or stop another job"
	_, err := s.handle.env.Quotas.Check(s.handle.Name, usage)
	if exceeded, ok := errors.AsType[*router.Problem](err); ok { // otherwise other jobs are first in line
		figures, _, _ := strings.Cut(exceeded.Detail, ";")
		reason += " (" + figures + ")"
	}
	s.events.startWaiting(reason)
	s.retrier.start(ctx, s.handle.env, func(ctx context.Context) {
		for ctx.Err() == nil {
			release := s.handle.env.Quotas.Await(ctx, s.handle.Name, usage)
			if ctx.Err() == nil {
				s.handle.Wake(why)
			}
			backoff.Sleep(ctx, quotaRetry)
			release()
		}
	})
}

// setSleeping releases or takes the job's slots and memory in the namespace's quota.
func (s *sleeper) setSleeping(sleeping bool) {
	if !sleeping && s.retrier.cancel != nil {
		s.retrier.stop()
		s.events.stopWaiting()
	}
	if s.sleeping != sleeping && !s.life.Done() {
		s.sleeping = sleeping
		s.countQuota()
	}
}

// countQuota updates the job's use of its namespace's quota. A resume or a deployment ends a sleep
// as soon as it is recorded.
func (s *sleeper) countQuota() {
	r := s.store.Record()
	runs := r.Desired == lifecycle.WantRunning && (!s.sleeping || r.Sleep == nil)
	s.handle.env.Quotas.Record(s.handle.Name, quotas.UsageOf(&s.store.Version().Job, runs))
}

// endTurn makes the goroutines and the held calls follow the job's state.
func (s *sleeper) endTurn(ctx context.Context) {
	h, job, state := s.handle, s.handle.Spec(), s.life.State()
	s.setSleeping(state == lifecycle.Sleeping)
	if job.Autoscale == nil || s.life.Phase() == lifecycle.Idle {
		s.autoscaler.stop()
		s.preparing = false
	} else if s.autoscaler.cancel == nil {
		s.hurried = make(chan bool, 1)
		s.autoscaler.start(ctx, h.env, (&autoscaler{handle: h, hurried: s.hurried}).run)
	}
	if sleep := s.store.Record().Sleep; state != lifecycle.Sleeping || sleep == nil {
		s.watcher.stop()
		clear(s.status.unwatched)
	} else if s.watcher.cancel == nil {
		s.watcher.start(ctx, h.env, func(ctx context.Context) { h.watch(ctx, job, sleep) })
	}
	serving := state == lifecycle.Running && s.life.Steady() && !s.preparing
	expected := state == lifecycle.Sleeping || s.life.Phase() != lifecycle.Idle && (s.preparing || s.status.lastError == "")
	holds := job.Autoscale != nil && !serving && expected
	if h.holds.Store(holds); !holds && s.requested {
		s.requested = false
		h.env.Calls.ReleaseCalls(h)
	}
}

// close runs when the master exits.
func (s *sleeper) close() {
	s.autoscaler.stop()
	s.watcher.stop()
	s.retrier.stop()
	s.handle.holds.Store(false)
	s.handle.env.Calls.ReleaseCalls(s.handle)
}

// stayAwakeForTimers withdraws the tasks' consent to sleep if the epoch has advanced the watermark,
// because they could not know which timers it makes due.
func stayAwakeForTimers(e *coordinator.Epoch, before, after *checkpoint.EventTime) {
	if e.Request.Final && after != nil && (before == nil || after.Input > before.Input || after.Proposed != nil) {
		for _, ack := range e.Acks {
			ack.Quiet = nil
		}
	}
}
