package httpio

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/access"
	"github.com/weir-run/weir/router"
)

const (
	// pollTimeout detects a poll or an answer that was lost between two processes.
	pollTimeout = router.WatchWait + 5*time.Second
	// closeTimeout limits the wait for a task to release a subscription. It also does so unasked, later.
	closeTimeout = time.Second
	// After outageNotice without a task, the client is notified. After outageLimit its subscription ends,
	// because another server may still reach the job.
	outageNotice = time.Second
	outageLimit  = time.Minute
	// The delay between polls during an outage grows from minRetry to maxRetry.
	minRetry = 10 * time.Millisecond
	maxRetry = time.Second

	unlisted = -1
)

// subscription turns a series of polls into events; see router.Watch.
//
// Each poll is admitted and routed like a new request, so the subscription follows its key to another
// task, and ends when its token or a rule no longer allows it. The next poll starts only after an
// event is written, so a slow client skips results and nothing is queued for it.
type subscription struct {
	gate    *gate
	request request
	index   int // in the listHeader, or unlisted
	id      uint64
	invalid *router.Problem

	after   router.Cursor // of the last result
	live    bool          // the client knows that this result is current
	first   *response     // of a poll that preceded the stream
	closing *router.Call  // ends it at the task; nil until it is admitted and counted
	user    string        // as counted
}

func newSubscription(g *gate, r request, index int, lastID string) *subscription {
	s := &subscription{gate: g, request: r, index: index, id: rand.Uint64()}
	if lastID == "" {
		return s
	}
	var ok bool
	if s.after, ok = router.ParseCursor(lastID); !ok {
		s.invalid = badSubscription(fmt.Sprintf("%.80q is not the ID of an event; send the last one that you received, or none", lastID))
	}
	return s
}

// poll waits for the next result.
func (s *subscription) poll(ctx context.Context) response {
	done := s.gate.admitted(ctx, &s.request, func(call *router.Call) response {
		if problem := s.register(call); problem != nil {
			return refused(problem)
		}
		return s.dispatch(ctx, call)
	})
	s.request.readmitted = true
	return done
}

// register counts an admitted subscription against the listener's limits, once.
func (s *subscription) register(call *router.Call) *router.Problem {
	switch {
	case s.invalid != nil || s.closing != nil:
		return s.invalid
	case call.Handler == "":
		return badSubscription("a subscription needs the path of a read-only handler")
	}
	s.user = userOf(call)
	if problem := s.gate.streams.add(s.user); problem != nil {
		return problem
	}
	s.closing = &router.Call{
		Namespace: call.Namespace, Type: call.Type, Key: call.Key, Handler: call.Handler, ReadOnly: true, Watch: &router.Watch{ID: s.id, Close: true},
	}
	return nil
}

func (s *subscription) dispatch(ctx context.Context, call *router.Call) response {
	wait := pollTimeout
	if !call.Expires.IsZero() {
		wait = min(wait, time.Until(call.Expires))
	}
	if wait <= 0 {
		return refused(tokenExpired())
	}
	bounded, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	call.Watch = &router.Watch{ID: s.id, After: s.after, Confirm: !s.live}
	answer, err := s.gate.dispatch(bounded, call)
	switch lapsed := s.checkToken(ctx, call); {
	case lapsed != nil:
		return refused(lapsed)
	case err != nil:
		answer.Problem = refuse(http.StatusServiceUnavailable, "unreachable", "the task cannot be reached right now", "it did not respond; subscribe again")
	case answer.Cursor != nil || answer.Status == http.StatusNotModified:
		return response{status: http.StatusOK, answer: answer}
	case answer.Problem == nil: // the dispatch ignored the Watch
		answer.Problem = router.WatchUnsupported()
	}
	return response{status: answer.Problem.Status, problem: answer.Problem, answer: answer}
}

// checkToken returns a problem if the token has expired, or was revoked, during a poll.
func (s *subscription) checkToken(ctx context.Context, call *router.Call) *router.Problem {
	if !call.Expires.IsZero() && !time.Now().Before(call.Expires) {
		return tokenExpired()
	}
	if operators := s.gate.authenticator; operators != nil && call.Claims == "" && len(s.request.authorization) > 0 {
		if _, err := operators.Authenticate(ctx, s.request.authorization); err != nil {
			return access.Problem(err)
		}
	}
	return nil
}

func tokenExpired() *router.Problem {
	return access.Problem(fmt.Errorf("%w: the token has expired; subscribe again with a new one", access.ErrUnauthenticated))
}

// ends reports whether the response to a poll ends its subscription. Other problems are retried.
func ends(r *response) bool {
	if r.problem == nil || r.answer.Problem == nil { // the latter is a refusal by this listener
		return r.problem != nil
	}
	switch r.problem.Type {
	case "job-at-rest", "server-behind", router.ProblemWatchUnsupported:
		return true
	case "quota-used-up":
		return false
	}
	return r.status != http.StatusServiceUnavailable && r.status != http.StatusGatewayTimeout
}

// follow writes events until ctx ends, or returns the problem that ends the subscription.
func (s *subscription) follow(ctx context.Context, out *eventWriter) *router.Problem {
	var outage time.Time // when the polls began to fail
	notified := false
	for {
		var done response
		if s.first != nil {
			done, s.first = *s.first, nil
		} else {
			done = s.poll(ctx)
		}
		if done.problem == nil {
			outage = time.Time{}
		} else if outage.IsZero() {
			outage = time.Now()
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case done.answer.Cursor != nil:
			s.deliver(out, &done.answer)
			notified = false
		case done.problem == nil:
		case ends(&done) || time.Since(outage) > outageLimit:
			return done.problem
		default:
			if !notified && time.Since(outage) > outageNotice {
				out.write(problemEvent("waiting", done.problem).encode(s.index))
				s.live, notified = false, true
			}
			pause(ctx, min(minRetry+time.Since(outage)/2, maxRetry))
		}
		out.heartbeat()
	}
}

func (s *subscription) deliver(out *eventWriter, result *router.Answer) {
	if result.Cursor.Digest != s.after.Digest {
		out.write(resultEvent(result).encode(s.index))
	} else if !s.live {
		out.write(event{name: "unchanged", id: result.Cursor.String()}.encode(s.index))
	}
	s.after, s.live = *result.Cursor, true
}

// pause waits for at least half of the given time, so that subscriptions do not retry together.
func pause(ctx context.Context, most time.Duration) {
	select {
	case <-time.After(most/2 + rand.N(most/2)):
	case <-ctx.Done():
	}
}

// close releases the subscription here and at its task, even if ctx has ended.
func (s *subscription) close(ctx context.Context) {
	if s.closing == nil {
		return
	}
	s.gate.streams.remove(s.user)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_, _ = s.gate.dispatch(ctx, s.closing) // if this fails, its lease expires
	s.closing = nil
}
