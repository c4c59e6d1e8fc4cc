package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

const (
	// maxCalls equals the limit of a TaskManager's data plane.
	maxCalls = 4096
	// maxPolls is separate, because each subscription keeps one call waiting.
	maxPolls = 1 << 17
	// maxCallBytes is small, because most calls go directly to a TaskManager.
	maxCallBytes = 64 << 20
	// expireAfter is the age at which a call may be failed to make room.
	expireAfter = 30 * time.Second
	// expiryInterval is the minimum time between scans for expired calls.
	expiryInterval = time.Second
)

// callTable holds the pending calls, from the API or from TaskManagers without a task of the job.
type callTable struct {
	calls, polls *share.Pool // polls belong to subscriptions

	mu         sync.Mutex // guards the fields below; only a pool's lock is taken under it
	next       uint64
	waiting    map[uint64]*waitingCall
	lastExpiry time.Time // time of the last scan
}

type waitingCall struct {
	attempt wire.Attempt
	held    *heldCall       // nil once the call has been sent
	counted *tasklink.Route // optional; its Pending includes the call
	holder  share.Holder
	bytes   int
	poll    bool
	since   time.Time
	respond func(router.Answer)
}

func newWaitingCall(call *router.Call, respond func(router.Answer)) *waitingCall {
	holder := share.Holder{Namespace: call.Namespace, User: functions.UserOf(call.Ext)}
	return &waitingCall{holder: holder, bytes: len(call.Body) + len(call.Ext), poll: call.Watch != nil, respond: respond}
}

// assign directs a call to the attempt of r, unless a drain refuses it. No call that the attempt has yet
// to receive or to answer may outlast the drain, because its outcome would be unknown.
func (w *waitingCall) assign(r *tasklink.Route, call *router.Call) bool {
	if !wire.Repeatable(call) {
		r.Pending.Add(1)
		if r.Draining.Load() {
			r.Pending.Add(-1)
			return false
		}
		w.counted = r
	}
	w.attempt = r.Attempt
	return true
}

func (w *waitingCall) uncount() {
	if w.counted != nil {
		w.counted.Pending.Add(-1)
	}
}

// newCallTable starts the IDs at random, so that a response to another leader matches nothing.
func newCallTable() *callTable {
	return &callTable{
		calls: share.NewPool(maxCalls, maxCallBytes), polls: share.NewPool(maxPolls, maxCallBytes),
		next: rand.Uint64(), waiting: map[uint64]*waitingCall{},
	}
}

func (c *callTable) poolOf(w *waitingCall) *share.Pool {
	if w.poll {
		return c.polls
	}
	return c.calls
}

// add registers a call, or returns false if the table is full. A TaskManager does not report that
// its client has left, so expired calls make room.
func (c *callTable) add(w *waitingCall) (id uint64, ok bool) {
	w.since = time.Now()
	if id, ok = c.tryAdd(w); ok || !c.expire(w.since) {
		return id, ok
	}
	return c.tryAdd(w)
}

func (c *callTable) tryAdd(w *waitingCall) (id uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.poolOf(w).Acquire(w.holder, w.bytes) {
		return 0, false
	}
	c.next++
	c.waiting[c.next] = w
	return c.next, true
}

// remove removes and returns a call, or returns nil. The caller holds mu.
func (c *callTable) remove(id uint64) *waitingCall {
	w := c.waiting[id]
	if w != nil {
		c.poolOf(w).Release(w.holder, w.bytes)
		w.uncount()
		delete(c.waiting, id)
	}
	return w
}

func (c *callTable) forget(id uint64) {
	c.mu.Lock()
	c.remove(id)
	c.mu.Unlock()
}

func (c *callTable) answer(id uint64, answer router.Answer) {
	c.mu.Lock()
	w := c.remove(id)
	c.mu.Unlock()
	if w != nil {
		w.respond(answer)
	}
}

// expire fails the expired calls. It returns false if the last scan was too recent.
func (c *callTable) expire(now time.Time) bool {
	c.mu.Lock()
	due := now.Sub(c.lastExpiry) >= expiryInterval
	if due {
		c.lastExpiry = now
	}
	c.mu.Unlock()
	if due {
		c.failWhere(func(w *waitingCall) bool { return now.Sub(w.since) >= expireAfter }, status.Rejection(status.TimedOut, "timed-out", "timed out waiting for a commit",
			"the request may still take effect: try again with the same Idempotency-Key"))
	}
	return due
}

// AttemptEnded fails the calls that were sent to an attempt.
func (d *Dispatcher) AttemptEnded(attempt wire.Attempt) {
	d.calls.failWhere(func(w *waitingCall) bool { return w.held == nil && w.attempt == attempt }, recovering())
}

// failWhere removes the matching calls and responds to them.
func (c *callTable) failWhere(which func(*waitingCall) bool, answer router.Answer) {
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

func shareUsed(call *router.Call) string {
	return "namespace " + call.Namespace + " has used up its share of the JobManager's pending calls, and the request was not sent"
}

// withCause adds the limit that keeps a job from running, if there is one, to a refusal or to the
// response to a probe.
func withCause(h *master.Handle, answer router.Answer) router.Answer {
	if reason := h.WaitReason(); reason != "" {
		answer.Header = resend.CauseHeader("the job is waiting for " + reason)
	}
	return answer
}

// intercept returns the response to a probe, or to a call that the job's policy refuses, or nil.
func intercept(h *master.Handle, call *router.Call) *router.Answer {
	answer := h.Policy.Intercept(h.Spec(), call)
	if answer != nil && call.Method == router.MethodProbe {
		return new(withCause(h, *answer))
	}
	return answer
}

func recovering() router.Answer {
	return status.Rejection(status.Unavailable, "attempt-ended", "the job is recovering",
		"the job restarted before it responded, and the request may still have been committed: try again with the same Idempotency-Key")
}

func starting() router.Answer {
	return status.Rejection(status.Unavailable, "starting", "the JobManager is starting or stopping", "try again in a moment")
}

// Call sends a call to the task that owns its address and waits for the response.
func (d *Dispatcher) Call(ctx context.Context, call *router.Call) (router.Answer, error) {
	return wire.Await(ctx, call, func(respond func(router.Answer)) uint64 { return d.submit(call, respond) }, d.calls.forget)
}

// CallJob is Call for a given job, whose current version need not have the function.
func (d *Dispatcher) CallJob(ctx context.Context, h *master.Handle, call *router.Call) (router.Answer, error) {
	return wire.Await(ctx, call, func(respond func(router.Answer)) uint64 { return d.submitTo(h, call, respond) }, d.calls.forget)
}

// owner returns the job that has the function of a call, or nil. It may be a deleted job that awaits
// its successor.
func (d *Dispatcher) owner(call *router.Call) *master.Handle {
	if h := d.Jobs.Owner(call); h != nil {
		return h
	}
	return d.Handovers.owner(call)
}

func notDeployed(call *router.Call) router.Answer {
	return status.Rejection(status.NotFound, "function-not-running", "no running job has this function",
		fmt.Sprintf("function %s is not deployed in namespace %s; see weir jobs", call.Type, call.Namespace))
}

// noOwner returns the response to a call of a function that no job has. Another job waits for a callee
// that is not deployed, but not for a function that its callee lacks.
func (d *Dispatcher) noOwner(call *router.Call) router.Answer {
	parties, fromJob := call.FromJob()
	if !fromJob {
		return notDeployed(call)
	}
	h := d.Jobs.InNamespace(call.Namespace, parties.Callee)
	if h == nil && len(functions.Ext(call.Ext, tags.Callee)) > 0 {
		return router.WrongCallee{}.Answer()
	}
	if h == nil || hasFunction(h.Spec(), call) { // it has just been deployed
		return status.Rejection(status.NotFound, "function-not-running", "the job is not deployed", "")
	}
	return *cmp.Or(h.Policy.Intercept(h.Spec(), call), parties.NoFunction(call.Type))
}

func hasFunction(job *functions.Job, call *router.Call) bool {
	stored, _ := job.StoredAddress(call.Type, call.Key)
	return slices.ContainsFunc(job.Modules, func(m functions.Module) bool {
		return slices.ContainsFunc(m.Types(), func(t functions.TypeName) bool { return t.String() == stored })
	})
}

// notRunning returns the response to a call of a job without tasks.
func (d *Dispatcher) notRunning(h *master.Handle, call *router.Call) router.Answer {
	h.Expedite() // the call will be sent again
	if rests := h.StoppedProblem(); rests != nil {
		answer := router.Answer{Status: rests.Status, Problem: rests}
		if d.Jobs.InNamespace(h.Spec().Namespace, qualified.Name(h.Name)) != h { // deleted
			answer = notDeployed(call)
		}
		answer.AwaitsSuccessor = d.Handovers.owner(call) == h
		return answer
	}
	return withCause(h, status.Rejection(status.Unavailable, "job-not-running", "the job is not running",
		"the job with function "+call.Type+" is starting or recovering (weir jobs shows it): try again, with the same Idempotency-Key if you sent one"))
}

// Wrap is Waking that also takes webhooks, and explains why next has no task for a call. A
// TaskManager cannot, because it knows only the jobs that it runs.
func (d *Dispatcher) Wrap(next router.Dispatch) router.Dispatch {
	next = d.Waking(next)
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		if _, _, ok := call.Webhook(); ok {
			return d.Call(ctx, call)
		}
		answer, err := next(ctx, call)
		if err != nil || !foundNoTask(answer.Problem) {
			return answer, err
		}
		if !d.Jobs.Loaded() {
			return starting(), nil
		}
		if h := d.owner(call); h != nil {
			if answer := intercept(h, call); answer != nil {
				return *answer, nil
			}
			return d.notRunning(h, call), nil
		}
		if _, fromJob := call.FromJob(); fromJob {
			return d.noOwner(call), nil
		}
		return answer, nil
	}
}

// submit forwards a call to its task, bypassing the master. It calls respond exactly once, unless the
// returned ID is forgotten first.
func (d *Dispatcher) submit(call *router.Call, respond func(router.Answer)) (id uint64) {
	if !d.Jobs.Accepting() {
		respond(starting())
		return 0
	}
	if job, webhook, ok := call.Webhook(); ok {
		d.submitWebhook(*call, job, webhook, respond)
		return 0
	}
	h := d.owner(call)
	if h == nil {
		respond(d.noOwner(call))
		return 0
	}
	return d.submitTo(h, call, respond)
}

// submitTo is submit for a given job.
func (d *Dispatcher) submitTo(h *master.Handle, call *router.Call, respond func(router.Answer)) (id uint64) {
	holding, r := h.Holding(), h.Tasks.Route()
	if holding || r == nil { // otherwise the task checks, against the version that it runs
		if answer := intercept(h, call); answer != nil {
			respond(*answer)
			return 0
		}
	}
	if holding {
		return d.hold(h, call, respond)
	}
	w := newWaitingCall(call, respond)
	if r == nil || !w.assign(r, call) {
		respond(d.notRunning(h, call))
		return 0
	}
	id, ok := d.calls.add(w)
	if !ok {
		w.uncount()
		respond(status.Rejection(status.Unavailable, "overloaded", "the JobManager has too many calls to forward",
			shareUsed(call)+": try again, preferably on a TaskManager's data plane"))
		return 0
	}
	d.forward(h, r, id, call)
	return id
}

// heldCall is a call that waits for an autoscaled job to wake or to finish rescaling.
type heldCall struct {
	job  *master.Handle
	call router.Call
}

// hold keeps a call until the job runs, and wakes the job. It has the contract of submit.
func (d *Dispatcher) hold(h *master.Handle, call *router.Call, respond func(router.Answer)) (id uint64) {
	c := *call.Clone() // a caller that times out reuses its buffers
	w := newWaitingCall(call, respond)
	w.held, w.bytes = &heldCall{h, c}, w.bytes+len(c.Header)+len(c.Claims)
	id, ok := d.calls.add(w)
	if !ok {
		respond(withCause(h, status.Rejection(status.Unavailable, "overloaded", "too many calls are waiting for jobs to start", shareUsed(call)+": try again")))
	}
	h.Wake("function " + c.Type + " was called")
	return id
}

// HoldsWrite reports whether a call that may change the job's state is held for it.
func (d *Dispatcher) HoldsWrite(h *master.Handle) bool {
	d.calls.mu.Lock()
	defer d.calls.mu.Unlock()
	for _, w := range d.calls.waiting {
		if w.held != nil && w.held.job == h && !w.held.call.ReadOnly && !w.poll {
			return true
		}
	}
	return false
}

// ReleaseCalls sends the job's held calls to its tasks, or rejects them if it is not running.
func (d *Dispatcher) ReleaseCalls(h *master.Handle) {
	r, calls := h.Tasks.Route(), d.calls
	held := calls.release(h, r)
	for _, id := range slices.Sorted(maps.Keys(held)) {
		if w := held[id]; r == nil || w.attempt != r.Attempt || time.Since(w.since) >= expireAfter {
			calls.answer(id, d.notRunning(h, &w.held.call))
		} else {
			d.forward(h, r, id, &w.held.call)
		}
	}
}

// release returns a job's held calls by ID, and assigns them to the attempt of r, which may be nil.
func (c *callTable) release(h *master.Handle, r *tasklink.Route) map[uint64]waitingCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := map[uint64]waitingCall{}
	for id, w := range c.waiting {
		if w.held != nil && w.held.job == h {
			if r != nil {
				w.assign(r, &w.held.call)
			}
			held[id] = *w
			w.held = nil
		}
	}
	return held
}

// forward sends a registered call to its task.
func (d *Dispatcher) forward(h *master.Handle, r *tasklink.Route, id uint64, call *router.Call) {
	c := wire.NewCall(call, id, d.Endpoint.Name())
	c.Attempt = r.Attempt
	_, key := h.Spec().StoredAddress(call.Type, call.Key)
	if !d.Endpoint.TrySend(r.TaskManagerOf(key), c) {
		d.calls.answer(id, status.Rejection(status.Unavailable, "unreachable", "the task cannot be reached right now", "the request was not sent: try again"))
	}
	if h.Tasks.Route() != r { // the attempt may have ended before the call was registered
		d.calls.answer(id, recovering())
	}
}

// Waking passes calls to next. If next has no task for an autoscaled job, d takes the call.
func (d *Dispatcher) Waking(next router.Dispatch) router.Dispatch {
	return func(ctx context.Context, call *router.Call) (router.Answer, error) {
		answer, err := next(ctx, call)
		if err == nil && foundNoTask(answer.Problem) {
			if h := d.Jobs.Owner(call); h != nil && h.Spec().Autoscale != nil {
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
