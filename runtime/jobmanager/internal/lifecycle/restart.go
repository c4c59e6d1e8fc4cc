package lifecycle

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
)

// Restart strategies, by Flink's names.
const (
	exponentialDelay = "exponential-delay"
	fixedDelay       = "fixed-delay"
	failureRate      = "failure-rate"
	noRestart        = "none"
)

// RestartStrategy decides whether and when a failed job restarts, as in Flink.
type RestartStrategy struct {
	Policy   functions.Restart
	failures []time.Time // of the failure-rate window, or the failures in a row
	delay    time.Duration
	lastLoss int // the length of failures after the last loss of a host
}

// hostLossMemory is how long a job must run between two consecutive losses of a host for them to be
// separate incidents. Closer losses back off, because the job may be what crashes its hosts.
const hostLossMemory = 10 * time.Second

// HostLost precedes Next if the failure is the loss of a TaskManager. It drops the backoff of earlier
// incidents, whose failures still count towards the limit of attempts.
func (r *RestartStrategy) HostLost(now, runningSince time.Time) {
	stable := !runningSince.IsZero() && now.Sub(runningSince) >= hostLossMemory
	if stable || r.lastLoss != len(r.failures) {
		r.delay = 0
	}
	r.lastLoss = len(r.failures) + 1
}

// Excuse forgets the failures after a time, because a fault of one host has caused them.
func (r *RestartStrategy) Excuse(since time.Time) {
	r.failures = slices.DeleteFunc(r.failures, since.Before)
	r.delay, r.lastLoss = 0, 0
}

// Next records a failure and returns the restart delay, or false if the job must stay failed.
// chance is a random number in [0,1) for the jitter.
func (r *RestartStrategy) Next(now, runningSince time.Time, chance float64) (delay time.Duration, ok bool) {
	switch r.Policy.Strategy {
	case noRestart:
		return 0, false
	case fixedDelay:
		r.failures = append(r.failures, now)
		return r.Policy.Delay, r.Policy.Attempts == 0 || len(r.failures) <= r.Policy.Attempts
	case failureRate:
		recent := r.failures[:0]
		for _, at := range r.failures {
			if now.Sub(at) < r.Policy.Interval {
				recent = append(recent, at)
			}
		}
		r.failures = append(recent, now)
		return r.Policy.Delay, len(r.failures) <= r.Policy.Failures
	}
	if !runningSince.IsZero() && now.Sub(runningSince) >= r.Policy.ResetAfter {
		r.failures, r.delay, r.lastLoss = nil, 0, 0
	}
	r.failures = append(r.failures, now)
	if r.Policy.Attempts > 0 && len(r.failures) > r.Policy.Attempts {
		return 0, false
	}
	if r.delay == 0 {
		r.delay = r.Policy.Delay
	} else {
		r.delay = min(time.Duration(float64(r.delay)*r.Policy.Multiplier), r.Policy.MaxDelay)
	}
	return time.Duration(float64(r.delay) * (1 + r.Policy.Jitter*(2*chance-1))), true
}
