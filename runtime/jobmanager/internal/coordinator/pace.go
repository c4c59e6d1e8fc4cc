package coordinator

import "time"

const (
	// burst is the capacity of the request budget, as the time in which it refills.
	burst = time.Minute
	// repayEpochs is the number of epochs over which an overdraft is spread. Sweeps and compactions
	// send many requests at once, and repaying those in one pause would cause a latency spike.
	repayEpochs = 16
	// maxBudgetGap keeps responses well within the 30 s after which requests time out.
	maxBudgetGap = 5 * time.Second
)

// Throttled sets the shortest time between triggers, for any interval, until the next Throttled.
// A Gap of 0 lifts it. It does not delay an epoch that was Asked for.
type Throttled struct{ Gap time.Duration }

// pacer spaces out the epochs that tasks want.
//
// The request budget is a token bucket that may be overdrawn. The gap between epochs is proportional
// to the overdraft, so it settles where requests are sent as fast as the bucket refills.
type pacer struct {
	throttle time.Duration

	refilled time.Time     // when the bucket will be full; zero before the first Charge
	gap      time.Duration // that the budget requires
	full     bool          // a task's buffers are filling up
	exempt   bool          // the open epoch ignored the budget
	delayed  bool          // the budget has delayed the next or the open epoch
}

// paced returns the time of the next epoch, which would be due without a limit.
func (c *Coordinator) paced(now, due time.Time) time.Time {
	p := &c.pace
	if p.exempt = p.full || len(c.asked) > 0; len(c.asked) == 0 {
		due = later(due, c.last.Add(p.throttle))
	}
	if allowed := c.last.Add(p.gap); !p.exempt && allowed.After(later(now, due)) {
		due, p.delayed = allowed, true
	}
	if !now.Before(due) { // the trigger empties the buffers
		p.full = false
	}
	return due
}

// Charge counts the storage requests since the last commit against a budget per second, or against
// none if that is 0. Call it before each Committed. It reports whether the budget delayed the epoch.
func (c *Coordinator) Charge(now time.Time, requests int64, budget int) (delayed bool) {
	p := &c.pace
	delayed, p.delayed = p.delayed, false
	if budget == 0 || p.refilled.IsZero() { // the first epoch's requests include the restore
		p.refilled, p.gap = now, 0
		return delayed
	}
	longest := maxBudgetGap
	if p.exempt { // otherwise a backlog would slow the job long after it has caught up
		longest = p.gap
	}
	used := max(p.refilled.Sub(now), 0) + time.Duration(requests)*time.Second/time.Duration(budget)
	used = min(used, burst+repayEpochs*longest)
	p.refilled, p.gap = now.Add(used), max(used-burst, 0)/repayEpochs
	return delayed
}
