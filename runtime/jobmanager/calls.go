package jobmanager

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

const (
	// waitingCalls equals the limit of a TaskManager's data plane.
	waitingCalls = 4096
	// waitingCallBytes is small, because most calls go directly to a TaskManager.
	waitingCallBytes = 64 << 20
	// lapseAfter is the age at which a call may be failed to make room.
	lapseAfter = 30 * time.Second
	// lapsePause is the minimum time between scans for expired calls.
	lapsePause = time.Second
)

// calls holds the pending calls, from the API or from TaskManagers without a task of the job.
type calls struct {
	mu      sync.Mutex // guards the fields below; no other lock is taken under it
	next    uint64
	bytes   int
	waiting map[uint64]*waitingCall
	lapsed  time.Time // time of the last scan
}

type waitingCall struct {
	attempt wire.Attempt
	held    *heldCall // nil once the call has been sent
	bytes   int
	since   time.Time
	respond func(router.Answer)
}

// newCalls starts the IDs at random, so that a response to another leader matches nothing.
func newCalls() *calls { return &calls{next: rand.Uint64(), waiting: map[uint64]*waitingCall{}} }

// put registers a call, or returns false if the table is full. A TaskManager does not report that
// its client has left, so expired calls make room.
func (c *calls) put(w *waitingCall) (id uint64, ok bool) {
	w.since = time.Now()
	if id, ok = c.enter(w); ok || !c.lapse(w.since) {
		return id, ok
	}
	return c.enter(w)
}

func (c *calls) enter(w *waitingCall) (id uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) >= waitingCalls || c.bytes+w.bytes > waitingCallBytes {
		return 0, false
	}
	c.next++
	c.bytes += w.bytes
	c.waiting[c.next] = w
	return c.next, true
}

// remove removes and returns a call, or returns nil. The caller holds mu.
func (c *calls) remove(id uint64) *waitingCall {
	w := c.waiting[id]
	if w != nil {
		c.bytes -= w.bytes
		delete(c.waiting, id)
	}
	return w
}

func (c *calls) forget(id uint64) {
	c.mu.Lock()
	c.remove(id)
	c.mu.Unlock()
}

func (c *calls) answer(id uint64, answer router.Answer) {
	c.mu.Lock()
	w := c.remove(id)
	c.mu.Unlock()
	if w != nil {
		w.respond(answer)
	}
}

// lapse fails the expired calls. It returns false if the last scan was too recent.
func (c *calls) lapse(now time.Time) bool {
	c.mu.Lock()
	due := now.Sub(c.lapsed) >= lapsePause
	if due {
		c.lapsed = now
	}
	c.mu.Unlock()
	if due {
		c.giveUp(func(w *waitingCall) bool { return now.Sub(w.since) >= lapseAfter }, status.Rejection(status.TimedOut, "timed-out", "timed out waiting for a commit",
			"the request may still take effect: try again with the same Idempotency-Key"))
	}
	return due
}

// AttemptEnded fails the calls that were sent to an attempt.
func (d *dispatcher) AttemptEnded(attempt wire.Attempt) {
	d.calls.giveUp(func(w *waitingCall) bool { return w.held == nil && w.attempt == attempt }, recovering())
}

// giveUp removes the matching calls and responds to them.
func (c *calls) giveUp(which func(*waitingCall) bool, answer router.Answer) {
	c.mu.Lock()
	var left []*waitingCall
	for id, w := range c.waiting {
		if which(w) {
			left = append(left, c.remove(id))
		}
	}
	c.mu.Unlock()
	for _, w := range left {
		w.respond(answer)
	}
}

func recovering() router.Answer {
	return status.Rejection(status.Unavailable, "attempt-ended", "the job is recovering",
		"the job restarted before it responded, and the request may still have been committed: try again with the same Idempotency-Key")
}

func starting() router.Answer {
	return status.Rejection(status.Unavailable, "starting", "the JobManager is starting or stopping", "try again in a moment")
}

// Call sends a call to the task that owns its address and waits for the response.
func (d *dispatcher) Call(ctx context.Context, call *router.Call) (router.Answer, error) {
	return wire.Await(ctx, call, func(respond func(router.Answer)) uint64 { return d.take(call, respond) }, d.calls.forget)
}

// turnAway returns the response to a call of a job without tasks.
func turnAway(h *master.Handle, function string) router.Answer {
	if rests := h.StoppedProblem(); rests != nil {
		return router.Answer{Status: rests.Status, Problem: rests}
	}
	return status.Rejection(status.Unavailable, "job-not-running", "the job is not running",
		"the job with function "+function+" is starting or recovering (weir jobs shows it): try again, with the same Idempotency-Key if you sent one")
}

// wrap is Waking that also takes webhooks, and explains why next has no task for a call. A
// TaskManager cannot, because it knows only the jobs that it runs.
func (d *dispatcher) wrap(next router.Dispatch) router.Dispatch {
	next = d.waking(next)
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		if _, _, ok := call.Webhook(); ok {
			return d.Call(ctx, call)
		}
		answer, err := next(ctx, call)
		if err != nil || !foundNoTask(answer.Problem) {
			return answer, err
		}
		if !d.jobs.Loaded() {
			return starting(), nil
		}
		if h := d.jobs.Owner(call); h != nil {
			return turnAway(h, call.Type), nil
		}
		return answer, nil
	}
}
