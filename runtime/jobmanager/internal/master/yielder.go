package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
)

const (
	// yieldAfter is how long after its last commit a job offers its slots to others.
	yieldAfter = 250 * time.Millisecond
	// yieldRetry is the pause after a job has declined, because it had work.
	yieldRetry = time.Second
)

// yielder offers the slots of a job that does not use them, and gives them up on request. An idle
// job that scales to zero then sleeps early. A job that waits for an outage ends its attempt, as in a
// failure that does not count as a restart, and its next one waits for slots. The yielder belongs to
// the master's goroutine.
type yielder struct {
	sleeper *sleeper
	tasks   *taskSet

	offer    wire.Yieldable // as last sent
	declined time.Time
	timer    *time.Timer // ends a turn when the job may have become idle; nil if none is pending
}

// condition returns when the job would yield now.
func (y *yielder) condition() wire.YieldCondition {
	s := y.sleeper
	job, holds := &s.store.Version().Job, s.life.HasTasks() || s.life.Phase() == lifecycle.Waiting
	running := s.life.State() == lifecycle.Running
	stalled := len(s.status.outages) > 0 && (!running || job.ScalesToZero()) || s.status.lastError != "" && !running
	switch {
	case y.tasks.slotsOf != s.store.Attempt() || !s.gate.allows(lifecycle.OpYield):
	case holds && stalled:
		return wire.InOutage
	case s.fallingAsleep():
		return y.offer.When
	case s.undisturbed() && y.rested():
		return wire.WhenIdle
	}
	return ""
}

// rested reports whether the job has been without a commit for long enough. If not, a turn follows
// at that time.
func (y *yielder) rested() bool {
	committed := y.sleeper.status.epochs.committed
	wait := time.Until(committed.Add(yieldAfter))
	if y.declined.After(committed) || !y.sleeper.nothingDue() { // no checkpoint shows that its work has ended
		wait = max(wait, time.Until(y.declined.Add(yieldRetry)))
	}
	if wait > 0 && y.timer == nil {
		y.timer = time.AfterFunc(min(wait, yieldAfter), func() {
			y.sleeper.handle.inbox.Put(func(context.Context) error { y.timer = nil; return nil })
		})
	}
	return wait <= 0
}

// endTurn reports a change of the offer to the ResourceManager and to the namespace's quota.
func (y *yielder) endTurn() {
	h := y.sleeper.handle
	next := wire.Yieldable{Attempt: y.tasks.slotsOf, When: y.condition()}
	if next == y.offer || next.When == "" && y.offer.When == "" {
		return
	}
	if next.When == wire.WhenIdle {
		h.env.Quotas.SetIdle(h.Name, h.sleepEarly)
	} else if y.offer.When == wire.WhenIdle {
		h.env.Quotas.SetIdle(h.Name, nil)
	}
	y.offer = next
	y.send()
}

func (y *yielder) send() {
	if env := y.sleeper.handle.env; env.Endpoint.Supports(env.Resources, wire.FeatureYield) {
		env.Endpoint.Send(env.Resources, new(y.offer))
	}
}

// yield gives up the job's slots, if it still offers them.
func (j *master) yield(ctx context.Context) {
	if j.yielder.offer.When != wire.InOutage {
		j.yielder.sleepEarly()
		return
	}
	j.events.note(eventlog.Waiting, "the job cannot run during the outage, and has released its slots for another job")
	if j.life.HasTasks() {
		j.notify(ctx, lifecycle.Evacuated)
		return
	}
	j.env.Endpoint.Send(j.env.Resources, &wire.Release{Attempt: j.tasks.slotsOf})
	j.tasks.slotsOf = wire.Attempt{}
}

func (y *yielder) sleepEarly() {
	if y.offer.When == wire.WhenIdle {
		y.sleeper.hurry()
	}
}

// sleepEarly asks an idle job to sleep. Any goroutine may call it.
func (h *Handle) sleepEarly() {
	h.post(func(_ context.Context, j *master) error { j.yielder.sleepEarly(); return nil })
}

// MakeRoom has idle jobs of the namespace sleep, if its quota would otherwise keep a version of this job
// from running. The caller then starts that version, and calls release.
func (h *Handle) MakeRoom(ctx context.Context, version *functions.Job) (release func()) {
	return h.env.Quotas.MakeRoom(ctx, h.Name, quotas.UsageOf(version, true))
}
