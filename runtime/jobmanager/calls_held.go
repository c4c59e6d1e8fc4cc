package jobmanager

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// heldCall is a call that waits for an autoscaled job to wake or to finish rescaling.
type heldCall struct {
	job  *master.Handle
	call router.Call
}

// hold keeps a call until the job runs, and wakes the job. It has the contract of submit.
func (d *dispatcher) hold(h *master.Handle, call *router.Call, respond func(router.Answer)) (id uint64) {
	c := *call // a deep copy, because a caller that times out reuses its buffers
	c.Key, c.Body, c.Ext, c.Header = bytes.Clone(c.Key), bytes.Clone(c.Body), bytes.Clone(c.Ext), bytes.Clone(c.Header)
	for _, text := range []*string{&c.Namespace, &c.Type, &c.ContentType, &c.Idempotency, &c.Handler, &c.Query} {
		*text = strings.Clone(*text)
	}
	id, ok := d.calls.put(&waitingCall{held: &heldCall{h, c}, bytes: len(c.Body) + len(c.Ext) + len(c.Header), respond: respond})
	if !ok {
		respond(status.Rejection(status.Unavailable, "overloaded", "too many calls are waiting for jobs to start", "the request was not sent: try again"))
	}
	h.Wake("function " + c.Type + " was called")
	return id
}

// ReleaseCalls sends the job's held calls to its tasks, or rejects them if it is not running.
func (d *dispatcher) ReleaseCalls(h *master.Handle) {
	r, calls := h.Tasks.Route(), d.calls
	held := calls.release(h, r)
	for _, id := range slices.Sorted(maps.Keys(held)) {
		if w := held[id]; r == nil || time.Since(w.since) >= lapseAfter {
			calls.answer(id, turnAway(h, w.held.call.Type))
		} else {
			d.forward(h, r, id, &w.held.call)
		}
	}
}

// release returns a job's held calls by ID, and assigns them to the attempt of r, which may be nil.
func (c *calls) release(h *master.Handle, r *tasklink.Route) map[uint64]waitingCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := map[uint64]waitingCall{}
	for id, w := range c.waiting {
		if w.held != nil && w.held.job == h {
			held[id] = *w
			if w.held = nil; r != nil {
				w.attempt = r.Attempt
			}
		}
	}
	return held
}

// forward sends a registered call to its task.
func (d *dispatcher) forward(h *master.Handle, r *tasklink.Route, id uint64, call *router.Call) {
	c := wire.NewCall(call, id, d.endpoint.Name())
	c.Attempt = r.Attempt
	_, key := h.Spec().StoredAddress(call.Type, call.Key)
	if !d.endpoint.TrySend(r.TaskManagerOf(key), c) {
		d.calls.answer(id, status.Rejection(status.Unavailable, "unreachable", "the task cannot be reached right now", "the request was not sent: try again"))
	}
	if h.Tasks.Route() != r { // the attempt may have ended before the call was registered
		d.calls.answer(id, recovering())
	}
}

// waking passes calls to next. If next has no task for an autoscaled job, d takes the call.
func (d *dispatcher) waking(next router.Dispatch) router.Dispatch {
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		answer, err := next(ctx, call)
		if err == nil && foundNoTask(answer.Problem) {
			if h := d.jobs.Owner(call); h != nil && h.Spec().Autoscale != nil {
				return d.Call(ctx, call)
			}
		}
		return answer, err
	}
}

// foundNoTask reports whether a call was rejected, without effect, because no task runs its
// function.
func foundNoTask(p *router.Problem) bool {
	return p != nil && (p.Type == "job-not-running" || p.Type == "function-not-running")
}
