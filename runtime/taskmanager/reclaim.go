package taskmanager

import (
	"errors"
	"time"
)

const (
	// minReclaimPause lies between two looks for what has expired while they find some, in ms: so often backends use all of their budget.
	minReclaimPause = 128
	// maxReclaimPause is where pauses stop to double while looks find nothing: of state in memory each takes 0.3 ms at most.
	maxReclaimPause = 10_000
)

// reclaiming is when a task next has its backend look for what has expired, which that does by itself only when it is written to. A task
// that holds nothing with a time to live is never woken for it.
type reclaiming struct {
	history int64 // stored entries of history, which Stats.Keys omits
	due     int64 // by Scope.Steady
	pause   int64 // before that; 0: no look is planned
	asked   bool  // for memory, by makeRoom or a rest
}

func (r *reclaiming) plan(now, pause int64) { r.due, r.pause = now+pause, pause }

// wait is how long the task may sleep.
func (r *reclaiming) wait(now int64) time.Duration {
	if r.pause == 0 {
		return idleWait
	}
	return max(time.Duration(r.due-now)*time.Millisecond, 0)
}

// planReclaim begins the looks when the state has got something that expires.
func (t *task) planReclaim() {
	if t.reclaiming.pause == 0 && t.state.HasExpiring() {
		t.reclaiming.plan(t.scope.Steady, maxReclaimPause)
	}
}

// reclaim lets the backend give up some of what has expired, when a look is due or a quota holds the task back, and memory that others need.
// Only a storage quota needs an epoch for that.
func (t *task) reclaim() error {
	r := &t.reclaiming
	due := r.pause > 0 && t.scope.Steady >= r.due
	if !due && !r.asked && !t.account.IngressPaused() {
		return nil
	}
	r.asked = false
	if err := errors.Join(t.state.Read(t.scope.Now, nil), t.state.Trim()); err != nil {
		return err
	}
	if !due { // no epoch may come that measures it
		t.measureState(t.state.Stats().Bytes)
		return nil
	}
	if t.growth.gauge.Measure() < 0 && t.growth.job.Tenant.LimitsStorage() {
		t.scope.Changed() // so that the whole namespace gets the room
	}
	before := t.scope.Stats.Keys.Load() + r.history
	t.observe()
	switch {
	case t.scope.Stats.Keys.Load()+r.history < before:
		r.plan(t.scope.Steady, minReclaimPause)
	case t.state.HasExpiring():
		r.plan(t.scope.Steady, min(2*r.pause, maxReclaimPause))
	default:
		*r = reclaiming{}
	}
	return nil
}
