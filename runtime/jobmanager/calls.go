package jobmanager

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// waitingCalls bounds how many calls wait at the JobManager, as many as a data plane takes at a time.
	waitingCalls = 4096
	// waitingCallBytes bounds what they hold: calls that go past the TaskManager of their task are few in a cluster that is
	// set up well, and the JobManager has other work.
	waitingCallBytes = 64 << 20
	// lapseAfter is how long a call waits for sure. It may wait for longer while there is room.
	lapseAfter = 30 * time.Second
	// lapsePause is between two looks for calls that have waited for longer: each looks at all.
	lapsePause = time.Second
)

// calls are those that the JobManager has sent to a task and whose answer has not come. It takes calls of its own API, and
// those of TaskManagers that have no task of the job.
type calls struct {
	mu      sync.Mutex // guards what follows; a leaf
	next    uint64
	bytes   int
	waiting map[uint64]*waitingCall
	lapsed  time.Time // when somebody has last looked for those that wait for too long
}

type waitingCall struct {
	attempt wire.Attempt
	held    *heldCall // nil once the call has been sent
	bytes   int
	since   time.Time
	tell    func(router.Answer)
}

// route is where the tasks of a running attempt are.
type route struct {
	attempt wire.Attempt
	places  []wire.Place // by task
	groups  int          // key groups of the job
	log     *checkpoint.Log
}

// place is the TaskManager with the task of a key.
func (r *route) place(key []byte) string {
	return r.places[functions.Owner(functions.GroupOf(functions.Hash(key), r.groups), r.groups, len(r.places))].Endpoint
}

// newCalls numbers calls from anywhere: a late answer to an earlier JobManager must find nobody.
func newCalls() *calls { return &calls{next: rand.Uint64(), waiting: map[uint64]*waitingCall{}} }

// put registers who is told of an answer; false when too many wait. A TaskManager that has passed a call on does not say when its caller
// has left: what waits for too long makes room.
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

// remove returns who waits, or nil. It is called with the lock held.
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
		w.tell(answer)
	}
}

// lapse gives up what waits for too long; false when somebody has done so a moment ago.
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

// end tells all that wait for an attempt that it has ended.
func (d *dispatcher) attemptEnded(attempt wire.Attempt) {
	d.calls.giveUp(func(w *waitingCall) bool { return w.held == nil && w.attempt == attempt }, recovering())
}

// giveUp answers some of those that wait.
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
		w.tell(answer)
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
	return wire.Await(ctx, call, func(tell func(router.Answer)) uint64 { return d.take(call, tell) }, d.calls.forget)
}

// turnAway is the answer to a call of a job that does not run.
func turnAway(h *jobHandle, function string) router.Answer {
	if rests := h.stoppedProblem(); rests != nil {
		return router.Answer{Status: rests.Status, Problem: rests}
	}
	return status.Rejection(status.Unavailable, "job-not-running", "the job is not running",
		"the job with function "+function+" is starting or recovering (weir jobs shows it): try again, with the same Idempotency-Key if you sent one")
}

// Dispatch answers calls with next. What that turns away because no task runs the function is told as it is: a TaskManager does not know the
// functions of a job that has not begun here, nor that somebody has to start one.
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
		if !d.jobs.loaded() {
			return starting(), nil
		}
		if h := d.jobs.owner(call); h != nil {
			return turnAway(h, call.Type), nil
		}
		return answer, nil
	}
}
