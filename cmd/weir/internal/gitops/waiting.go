package gitops

import (
	"slices"
	"time"
)

// patience is how long a missing dependency is reported as Retrying. Flux fails a release as soon as
// a resource is Stalled.
const patience = 2 * time.Minute

// dependencyErrors are the refusals that can end without a change of the resource. A deployment
// reports each of them before it stops the running version, so it can be repeated.
var dependencyErrors = []string{
	"bad-cluster", "bad-connector", "bad-upstream", "endpoint-unusable", "forbidden", "function-taken", "kafka-connection",
	"kafka-credentials", "pull-refused", quotaExceeded, "secret-unavailable", "service-credentials", "unknown-topic",
}

// refuse returns the outcome of a refused change.
func (p *pass) refuse(title, code, detail string) outcome {
	if code == "forbidden" {
		detail += "; if the WeirNamespace or the chart declares that policy, change it there instead"
	}
	if slices.Contains(dependencyErrors, code) {
		*p.tried = time.Now()
		return p.await(refused.because("%s (%s): %s\nWeir keeps trying", title, code, detail))
	}
	return refused.because("%s (%s): %s\nto try the same spec again, change spec.redeploy", title, code, detail)
}

// await returns the outcome of a refusal for a missing dependency. The status has the start of the
// wait, so that a failover does not extend it.
func (p *pass) await(refusal outcome) outcome {
	p.waiting = true
	if p.next.WaitingSince.IsZero() {
		p.next.WaitingSince = time.Now().UTC().Truncate(time.Second)
	}
	if time.Since(p.next.WaitingSince) < patience {
		refusal.reason = retrying
	}
	return refusal
}

// retryWait returns the backoff after an attempt. It grows with the time that the resource has waited.
func (s *status) retryWait(attempt time.Time) time.Duration {
	waited := attempt.Sub(s.WaitingSince)
	wait := min(max(waited/4, shortWait), maxRetryWait)
	if waited < patience {
		return min(wait, patience-waited)
	}
	return wait
}

// retryDue reports whether a refusal for a missing dependency is old enough for another attempt.
func (p *pass) retryDue() bool {
	return !p.next.WaitingSince.IsZero() && time.Since(*p.tried) >= p.next.retryWait(*p.tried)
}
