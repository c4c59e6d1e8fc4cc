package remote

import (
	"cmp"
	"container/heap"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/sdk/abi"
)

// Times in this file are milliseconds of Scope.Steady.
const (
	// After outageCalls consecutive calls have found a function unavailable, it gets one call per
	// probeMillis until it responds.
	outageCalls = 8
	probeMillis = 100
)

var (
	// outageRetry has no limit on attempts.
	outageRetry = functions.Retry{Backoff: 10 * time.Millisecond, MaxBackoff: time.Second}
	// defaultRetry applies to errors of a function. Its Attempts limit only requests and calls.
	defaultRetry = functions.Retry{Attempts: 3, Backoff: 100 * time.Millisecond, MaxBackoff: 10 * time.Second}
)

// health is the circuit breaker of a function.
type health struct {
	unavailable int // consecutive calls
	nextProbe   int64
	lastSuccess int64
}

// admit reports whether a call may start.
func (h *health) admit(now int64) bool {
	if now < h.nextProbe {
		return false
	}
	if h.unavailable >= outageCalls {
		h.nextProbe = now + probeMillis
	}
	return true
}

func (h *health) responded() { h.unavailable, h.nextProbe = 0, 0 }

// lastSuccess returns the time of the last success that shows that the service could have handled m.
// For a described endpoint, only the handler of m counts, because others may need no database.
func (f *function) lastSuccess(m *functions.Message) int64 {
	if !f.endpoint.spec.Described() {
		return f.health.lastSuccess
	}
	return f.succeeded[string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))]
}

// watch makes noteSuccess track the handler of a message that has failed.
func (f *function) watch(m *functions.Message) {
	if !f.endpoint.spec.Described() {
		return
	}
	if f.succeeded == nil {
		f.succeeded = map[string]int64{}
	}
	f.succeeded[string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))] = f.lastSuccess(m)
}

func (f *function) noteSuccess(messages []functions.Message, now int64) {
	if f.succeeded == nil {
		return
	}
	for i := range messages {
		handler := abi.PseudoHeader(messages[i].Ext, abi.HeaderHandler)
		if last, watched := f.succeeded[string(handler)]; watched && last != now {
			f.succeeded[string(handler)] = now
		}
	}
}

// retryState tracks the failures of an address's first messages.
type retryState struct {
	due      int64
	outages  int   // calls that found the endpoint unavailable
	timeouts int   // the latest of those that timed out, without another outage between them
	attempts int   // failures of the first message
	since    int64 // time of the first of those
	limit    int   // batch size after a failure; 0 is no limit
}

// batchLimit returns the size of the next batch. configured is 0 for no limit.
func (r *retryState) batchLimit(configured int) int {
	return min(cmp.Or(r.limit, math.MaxInt), cmp.Or(configured, math.MaxInt))
}

// progress starts over after some messages are done, and lets reduced batches grow again.
func (r *retryState) progress(messages int) {
	if *r = (retryState{limit: r.limit}); messages == r.limit {
		r.limit *= 2
	}
}

// fail handles a call that applied nothing.
func (d *Dispatcher) fail(c *call, err error) error {
	a, f := c.address, c.address.function
	// Halving isolates a bad message, and ends timeouts that are due to the size of the batch.
	a.retry.limit = max(c.count/2, 1)
	if errors.Is(err, statefun.ErrUnavailable) {
		d.await(a, err)
		return nil
	}
	f.health.responded()
	if d.isRead(c) {
		d.finishRead(c, err)
		return nil
	}
	f.schema = nil // new code may have changed a state's type, which it reports only if asked
	if c.count > 1 {
		d.schedule(a)
		return nil
	}
	return d.failFirst(c, err)
}

// await retries an address whose call has found the service unavailable. That uses no attempt.
func (d *Dispatcher) await(a *address, err error) {
	f, r := a.function, &a.retry
	cause := f.endpoint.describe(f.text, err)
	busy := errors.Is(err, statefun.ErrBusy)
	if busy { // other keys are not affected
		f.health.responded()
	} else if f.health.unavailable++; f.health.unavailable == 1 {
		d.reportRetry(new(nextMessage(new(a.pending))), cause)
	}
	f.endpoint.failure.Store(&cause)
	if errors.Is(err, statefun.ErrTimeout) {
		r.timeouts++
	} else if !busy {
		r.timeouts = 0
	}
	if r.timeouts > 1 || r.timeouts == 1 && busy {
		d.stuck.add(a, fmt.Sprintf("its calls keep timing out after %v", f.endpoint.timeout()))
	} else {
		d.stuck.remove(a)
	}
	r.outages++
	d.retryLater(a, &outageRetry, r.outages)
}

// failFirst handles the failure of an address's first message.
func (d *Dispatcher) failFirst(c *call, err error) error {
	a, f, r := c.address, c.address.function, &c.address.retry
	first := []functions.Message{nextMessage(new(a.pending))}
	cause := f.endpoint.describe(f.text, err)
	d.stuck.remove(a)
	r.timeouts = 0
	if r.attempts++; r.attempts == 1 {
		r.since = d.Scope.Steady
		f.watch(&first[0])
	}
	first[0].Attempts = uint8(min(r.attempts, math.MaxUint8) - 1) // the earlier ones
	if !d.exhausted(c, &first[0]) {
		f.endpoint.failure.Store(&cause)
		if r.attempts >= defaultRetry.Attempts && f.endpoint.spec.Described() { // other handlers cannot end it
			d.stuck.add(a, "its next message keeps failing: "+cause)
		}
		d.retryLater(a, cmp.Or(f.endpoint.spec.Retry, &defaultRetry), r.attempts)
		return d.record(&first[0], 1, func() error {
			d.reportRetry(&first[0], cause)
			d.effects.Capture.Current.End(capture.Retried)
			return nil
		})
	}
	f.endpoint.failure.Store(nil)
	d.consume(a, first)
	d.schedule(a)
	return d.deadLetter(&first[0], cause)
}

// reject handles a terminal error that does not name its message. Like fail, it halves a batch.
func (d *Dispatcher) reject(c *call) error {
	c.address.retry.limit = max(c.count/2, 1)
	if c.count > 1 {
		d.schedule(c.address)
		return nil
	}
	return d.rejectFirst(c)
}

// rejectFirst handles the terminal error of an address's first message.
func (d *Dispatcher) rejectFirst(c *call) error {
	a := c.address
	defer d.schedule(a)
	m := nextMessage(new(a.pending))
	d.consume(a, []functions.Message{m})
	return d.record(&m, 1, func() error {
		if answered, err := d.effects.Reject(&m, c.terminal.Code, c.terminal.Text); answered || err != nil {
			return err
		}
		return d.effects.DeadLetter(&m, c.terminal.Text)
	})
}

// exhausted reports whether m has had its last attempt. By default, that takes evidence that the
// message is at fault: a function whose database is down fails all messages.
func (d *Dispatcher) exhausted(c *call, m *functions.Message) bool {
	spec, r := c.address.function.endpoint.spec, &c.address.retry
	if spec.Retry != nil || held.AwaitsReply(m) {
		return r.attempts >= cmp.Or(spec.Retry, &defaultRetry).Attempts
	}
	budget := spec.CallTimeout.Milliseconds()
	return d.Scope.Steady >= r.since+budget && c.lastSuccess > r.since+budget/2
}

func (d *Dispatcher) retryLater(a *address, policy *functions.Retry, failures int) {
	wait := backoff.Delay(policy.Backoff, policy.MaxBackoff, failures)
	a.retry.due = d.Scope.Steady + max(wait.Milliseconds(), 1)
	heap.Push(&d.retries, a)
}

// retryHeap orders addresses by the time of their next attempt.
type retryHeap []*address

func (h retryHeap) Len() int           { return len(h) }
func (h retryHeap) Less(i, j int) bool { return h[i].retry.due < h[j].retry.due }
func (h retryHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *retryHeap) Push(a any)        { *h = append(*h, a.(*address)) }

func (h *retryHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return a
}
