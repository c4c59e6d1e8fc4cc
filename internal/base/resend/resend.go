// Package resend decides whether and when a request is sent again during a restart or a failover.
// The HTTP listeners, the JobManagers' forwarding and the CLI share these rules.
package resend

import (
	"context"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

// Outcome is what a response reveals about its request.
type Outcome int

const (
	// Final is a result, or a refusal that the end of a restart would not change.
	Final Outcome = iota
	// NotApplied means that the request had no effect, and may succeed later.
	NotApplied
	// InDoubt means that the request may have taken effect, or may still do so.
	InDoubt
)

// StandbyTitle is the title of a standby's not-leader problem. A replaced leader uses that type with
// another title, because it may already have stored a command.
const StandbyTitle = "this JobManager is not the leader"

// OutcomeOf classifies a problem type. Overload is Final, because it must slow the client down.
func OutcomeOf(problemType string) Outcome {
	switch problemType {
	case "job-not-running", "starting", "unreachable", "not-leader":
		return NotApplied
	case "attempt-ended", "answer-lost", "leader-lost", "stopping", "shutting-down":
		return InDoubt
	}
	return Final
}

// Allows reports whether another try may succeed, and cannot apply the request twice.
func (o Outcome) Allows(idempotent bool) bool { return o == NotApplied || o == InDoubt && idempotent }

// Idempotent reports whether a request only reads, or has an idempotency key.
func Idempotent(method string, hasKey bool) bool {
	return hasKey || method == http.MethodGet || method == http.MethodHead
}

// Refusal reports whether Weir uses a status for requests that it turns away before they run.
func Refusal(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return true
	}
	return false
}

const (
	// Limit is the longest and default time for which a request is held. The slowest leader election
	// takes less than half of it.
	Limit = 30 * time.Second
	// lastTry is the time that a try needs to commit. A later one would turn a refusal into a timeout.
	lastTry  = time.Second
	minPause = 10 * time.Millisecond
	maxPause = 500 * time.Millisecond
)

// Pause waits before the next try of a request that began at the given time. It returns false if
// ctx ends or the try would start after hold. It waits for an eighth of the request's age, so that a
// short restart gains little latency and a long one causes little load.
func Pause(ctx context.Context, began time.Time, hold time.Duration) bool {
	age := time.Since(began)
	pause := min(max(age/8, minPause), maxPause)
	if age+pause > min(hold, Limit-lastTry) {
		return false
	}
	return backoff.Sleep(ctx, pause)
}

// The limits on the requests that one port holds at once.
const (
	MaxRequests = 4096
	MaxBytes    = 64 << 20
)
