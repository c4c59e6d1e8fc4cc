package httpio

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
)

const (
	// pollTimeout detects a poll or an answer that was lost between two processes.
	pollTimeout = router.WatchWait + 5*time.Second
	// firstPollTimeout limits the wait for a refusal. After it, the stream opens without a result.
	firstPollTimeout = 10 * time.Second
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
// One goroutine at a time owns a subscription, and none while its poll is pending.
type subscription struct {
	gate    *gate
	request request
	index   int // in the listHeader, or unlisted
	id      uint64
	invalid *router.Problem // ends it at the next poll

	closing *router.Call // ends it at the task; nil until it is admitted and counted
	remove  func()       // stops counting it

	out      *eventWriter   // nil until the stream is open
	deadline time.Time      // of the last poll
	received *router.Answer // to a poll, and not handled yet
	after    router.Cursor  // of the last result
	live     bool           // the client knows that this result is current
	outage   time.Time      // when the polls began to fail
	notified bool           // the client knows of the outage

	pending atomic.Pointer[router.PendingPoll] // the last poll that had to wait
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

// poll starts a poll, or returns the answer that was received. That passes admission too, because the
// token may have been revoked during the wait.
func (s *subscription) poll(ctx context.Context) response {
	done := s.gate.admitted(ctx, &s.request, func(call *router.Call) response {
		if !call.Expires.IsZero() && !time.Now().Before(call.Expires) {
			return refused(access.Problem(fmt.Errorf("%w: the token has expired; subscribe again with a new one", access.ErrUnauthenticated)))
		}
		if problem := s.register(call); problem != nil {
			return refused(problem)
		}
		if s.received == nil {
			s.dispatch(ctx, call)
		}
		done := response{status: http.StatusOK, answer: *s.received}
		if s.received = nil; done.answer.Cursor == nil && done.answer.Problem != nil {
			done.status, done.problem = done.answer.Problem.Status, done.answer.Problem
		}
		return done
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
	var problem *router.Problem
	s.remove, problem = s.gate.streams.add(subscriber{call.Namespace, call.Subject})
	if problem != nil {
		return problem
	}
	s.closing = &router.Call{
		Namespace: call.Namespace, Type: call.Type, Key: call.Key, Handler: call.Handler, ReadOnly: true, Watch: &router.Watch{ID: s.id, Close: true},
	}
	return nil
}

func (s *subscription) dispatch(ctx context.Context, call *router.Call) {
	wait := pollTimeout
	if s.out == nil {
		wait = firstPollTimeout
	}
	if !call.Expires.IsZero() {
		wait = min(wait, time.Until(call.Expires))
	}
	s.deadline = time.Now().Add(wait)
	ctx, cancel := context.WithDeadline(ctx, s.deadline)
	defer cancel()
	call.Watch = &router.Watch{ID: s.id, After: s.after, Confirm: !s.live, Detach: s.out != nil}
	s.receive(s.gate.dispatch(ctx, call))
}

func (s *subscription) receive(answer router.Answer, err error) {
	if s.received = &answer; answer.Pending != nil {
		return
	}
	if err != nil {
		answer.Problem = refuse(http.StatusServiceUnavailable, "unreachable", "the task cannot be reached right now", "it did not respond; subscribe again")
	} else if answer.Cursor == nil && answer.Problem == nil && answer.Status != http.StatusNotModified {
		answer.Problem = router.WatchUnsupported()
	}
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

// follow writes events until the subscription or ctx ends, and then calls ended. It returns early if a
// poll has to wait, and continues in another goroutine.
func (s *subscription) follow(ctx context.Context, ended func()) {
	var problem *router.Problem
	for problem == nil && ctx.Err() == nil {
		done := s.poll(ctx)
		if done.answer.Pending != nil {
			s.await(ctx, done.answer.Pending, ended)
			return
		}
		problem = s.handle(ctx, &done)
	}
	if problem == nil {
		problem = refuse(http.StatusServiceUnavailable, "shutting-down", "the server is closing the stream", "subscribe again")
	}
	s.close(ctx)
	s.send(problemEvent("end", problem))
	ended()
}

// await continues to follow after a pending poll has ended.
func (s *subscription) await(ctx context.Context, poll router.PendingPoll, ended func()) {
	s.pending.Store(&poll)
	if ctx.Err() != nil { // the stream may have interrupted the previous poll instead
		poll.Cancel()
	}
	timeout := time.AfterFunc(time.Until(s.deadline), poll.Cancel)
	poll.Then(func(answer router.Answer, err error) {
		timeout.Stop()
		if s.receive(answer, err); answer.Status == http.StatusNotModified && answer.Cursor == nil {
			s.received, s.outage = nil, time.Time{} // it has no result to admit
			s.out.heartbeat()
		}
		s.follow(ctx, ended)
	})
}

// interrupt ends a pending poll after the stream's context has ended. Any goroutine may call it.
func (s *subscription) interrupt() {
	if poll := s.pending.Load(); poll != nil {
		(*poll).Cancel()
	}
}

// handle writes the event for a finished poll, or returns the problem that ends the subscription.
func (s *subscription) handle(ctx context.Context, done *response) *router.Problem {
	if done.problem == nil {
		s.outage = time.Time{}
	} else if s.outage.IsZero() {
		s.outage = time.Now()
	}
	switch {
	case done.answer.Cursor != nil:
		s.deliver(ctx, &done.answer)
	case done.problem == nil:
	case ends(done) || time.Since(s.outage) > outageLimit:
		return done.problem
	default:
		if !s.notified && time.Since(s.outage) > outageNotice {
			s.send(problemEvent("waiting", done.problem))
			s.live, s.notified = false, true
		}
		pause(ctx, min(minRetry+time.Since(s.outage)/2, maxRetry))
	}
	s.out.heartbeat()
	return nil
}

// deliver writes a result. If memory is short it drops the result, and the next poll gets the latest.
func (s *subscription) deliver(ctx context.Context, result *router.Answer) {
	if size := eventCost(result.Body); size > share.SmallTransfer {
		memory, err := s.gate.memory.Try(s.request.holder(), size)
		if err != nil {
			*result = router.Answer{}
			pause(ctx, maxRetry)
			return
		}
		defer memory.Close()
	}
	if result.Cursor.Digest != s.after.Digest || hasItems(result) {
		s.send(resultEvent(result))
	} else if !s.live {
		s.send(event{name: "unchanged", id: result.Cursor.String()})
	}
	s.after, s.live, s.notified = *result.Cursor, true, false
}

func (s *subscription) send(e event) { s.out.write(e.encode(s.index)) }

// pause waits for at least half of the given time, so that subscriptions do not retry together.
func pause(ctx context.Context, most time.Duration) {
	backoff.Sleep(ctx, most/2+rand.N(most/2))
}

// close releases the subscription here and at its task, even if ctx has ended.
func (s *subscription) close(ctx context.Context) {
	if s.closing == nil {
		return
	}
	s.remove()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	_, _ = s.gate.dispatch(ctx, s.closing) // if this fails, its lease expires
	s.closing = nil
}
