package taskmanager

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
)

// Times in milliseconds.
const (
	fetchDelayMillis = int64(wire.FetchGap / time.Millisecond)
	// fetchMarginMillis is allowed for a fetch, and for its records to reach their tasks.
	fetchMarginMillis = 20
	// fetchLeaseMillis is how long a lease outlasts the checkpoint interval.
	fetchLeaseMillis = 2000
	// shortTimersMillis is how long a task refuses leases after one has held a timer back.
	shortTimersMillis = 60_000
)

// timerHold keeps timers from overtaking the records of a delayed fetch, which may be another task's.
//
// Delayed fetches need a lease. Each snapshot says how long a lease its task accepts, which is until
// shortly before its next timer, and the commit grants the shortest. So only a timer that was set
// after the snapshot can become due during a lease. It waits until the delayed fetches have arrived.
type timerHold struct {
	until   atomic.Int64 // Unix time at which the last delayed fetch has arrived; the worker sets it
	refuses int64        // by Scope.Steady, the time until which the task accepts no lease
}

// timerCutoff returns the time up to which delayed messages are due.
func (t *task) timerCutoff() int64 {
	now := t.scope.Cutoff()
	if now >= t.timerHold.until.Load() {
		return now
	}
	if t.timers.Due() <= now {
		t.timerHold.refuses = t.scope.Steady + shortTimersMillis
	}
	return now - fetchDelayMillis - fetchMarginMillis
}

// timerSleep shortens an idle task's sleep so that it wakes when timerCutoff reaches a timer.
func (t *task) timerSleep(wait time.Duration) time.Duration {
	now, due := t.scope.Now, t.timers.Due()
	if until := t.timerHold.until.Load(); due < until {
		now -= min(until-due, fetchDelayMillis+fetchMarginMillis)
	}
	return t.timers.Wait(now, wait)
}

// acceptedFetchDelay returns the longest lease that the task accepts now.
func (t *task) acceptedFetchDelay() time.Duration {
	p := t.scope.Plan
	unbatched := func(e functions.Egress) bool { return e.Delivery == functions.AtLeastOnce }
	delays := func(in ingress.Source) bool { return router.As[router.FetchDelayer](in.Ingress) != nil }
	if !p.Batches || p.HasOrdered || len(p.Job.Schedules) > 0 || slices.ContainsFunc(p.Job.Egresses, unbatched) ||
		t.loading() || t.scope.Steady < t.timerHold.refuses || !slices.ContainsFunc(t.ingress.Sources, delays) {
		return 0
	}
	// Twice the margin leaves time for the commit's message, so that the timer is not held.
	millis := min(p.Job.Checkpoints.Interval.Milliseconds()+fetchLeaseMillis, t.timers.Due()-t.scope.Now-2*fetchMarginMillis)
	return time.Duration(max(millis, 0)) * time.Millisecond
}

// delayFetches passes the lease of a commit to the ingresses. A length of 0 ends the last one.
func (w *worker) delayFetches(length time.Duration) {
	now := time.Now()
	until := now.Add(length)
	for _, t := range w.tasks {
		if length == 0 && t.timerHold.until.Load() <= now.UnixMilli()+fetchMarginMillis {
			continue // there is no lease to end
		}
		t.timerHold.until.Store(until.UnixMilli() + fetchMarginMillis)
		for i := range t.ingress.Sources {
			if in := router.As[router.FetchDelayer](t.ingress.Sources[i].Ingress); in != nil {
				in.DelayFetches(wire.FetchGap, until)
			}
		}
	}
}
