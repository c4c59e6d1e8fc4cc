package taskmanager

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// front brings calls to tasks and answers back to who waits. One serves all workers of a TaskManager.
type front struct {
	endpoint *wire.Endpoint
	leader   func() *leader // who takes calls for functions without a task here; nil turns them away
	over     atomic.Bool    // no answer of another process is read any more

	mu      sync.Mutex // guards what follows; only an inbox's lock is taken under it
	owners  map[string]*gateway
	known   map[string]string   // functions of jobs that have been here, by uid, though no task may run now
	keys    map[string][]string // by uid: those of owners and known that may be the job's
	waiters map[uint64]waiter
	users   share.Tally // the size of the waiters' requests
	next    uint64
}

// waiter is told once: an answer, or that its worker is gone, or the peer that its call went to.
type waiter struct {
	gateway *gateway
	peer    string // empty for a call that is here
	tell    func(router.Answer)
	expires time.Time // set if the client is in another process, which does not report that it left
	user    functions.User
	size    int        // of the request's body
	drain   *callDrain // optional
}

func (w *waiter) expired(now time.Time) bool { return !w.expires.IsZero() && now.After(w.expires) }

// sweepWaiters is the number of calls between two removals of expired waiters. A reply that is held
// and never completed leaves one behind.
const sweepWaiters = 1 << 14

func newFront(endpoint *wire.Endpoint) *front {
	// A late answer of another TaskManager to this one's life before must find nobody.
	// Held requests store the number in decimal. With a fixed length, simulated runs replay exactly.
	first := 1e19 + rand.Uint64N(8e18)
	return &front{endpoint: endpoint, owners: map[string]*gateway{}, known: map[string]string{}, keys: map[string][]string{}, waiters: map[uint64]waiter{}, next: first}
}

func ownerKey(tenant, functionType string) string { return tenant + "\x00" + functionType }

// expect notes the functions of a job that is about to run: who calls them early is told to come back.
func (f *front) expect(uid string, job *functions.Job) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range callable(job) {
		f.know(uid, key)
	}
}

func (f *front) know(uid, key string) {
	if f.known[key] != uid {
		f.known[key] = uid
		f.keys[uid] = append(slices.DeleteFunc(f.keys[uid], func(other string) bool { return other == key }), key)
	}
}

// gone forgets the functions of a job that is deleted.
func (f *front) gone(uid string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range f.keys[uid] {
		if f.known[key] == uid {
			delete(f.known, key)
		}
		if g := f.owners[key]; g != nil && g.attempt.Job == uid {
			delete(f.owners, key)
		}
	}
	delete(f.keys, uid)
}

// open lets calls in for the functions of a worker that has started, or that switches to another version.
func (f *front) open(g *gateway, p *plan.Plan) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.disown(g)
	for _, key := range callable(p.Job) {
		f.owners[key] = g
		f.know(g.attempt.Job, key)
	}
}

// settle forgets the functions that only other versions of a worker's job had. Before its version has a commit the one before may come back.
func (f *front) settle(g *gateway) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range f.keys[g.attempt.Job] {
		if f.known[key] == g.attempt.Job && f.owners[key] != g {
			delete(f.known, key)
		}
	}
}

// close turns calls away, and tells those who wait that their attempt has ended.
func (f *front) close(g *gateway) {
	f.mu.Lock()
	f.disown(g)
	f.mu.Unlock()
	f.end(func(waiting *waiter) bool { return waiting.gateway == g })
}

// lost tells those who wait for another process that it is gone.
func (f *front) lost(peer string) {
	f.end(func(waiting *waiter) bool { return waiting.peer == peer })
}

// stop tells those who wait for a JobManager's answer that nobody reads it. Workers tell the others.
func (f *front) stop() {
	f.over.Store(true)
	f.end(func(waiting *waiter) bool { return waiting.gateway == nil })
}

// end tells who waits in vain that it does.
func (f *front) end(over func(*waiter) bool) {
	f.mu.Lock()
	var left []waiter
	for id, waiting := range f.waiters {
		if over(&waiting) {
			f.removeLocked(id)
			left = append(left, waiting)
		}
	}
	f.mu.Unlock()
	for _, waiting := range left {
		waiting.tell(router.Answer{Status: http.StatusServiceUnavailable, Problem: &router.Problem{
			Type: "attempt-ended", Title: "the job is recovering", Status: http.StatusServiceUnavailable,
			Detail: "the job's attempt ended before this request was committed, and the request may still take effect; retry with the same Idempotency-Key",
		}})
	}
}

func (f *front) disown(g *gateway) {
	for _, key := range f.keys[g.attempt.Job] {
		if f.owners[key] == g {
			delete(f.owners, key)
		}
	}
}

// wait registers who is told about an answer, and returns its correlation.
func (f *front) wait(who waiter) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.next++; f.next%sweepWaiters == 0 {
		now := time.Now()
		for id, w := range f.waiters {
			if w.expired(now) {
				f.removeLocked(id)
			}
		}
	}
	f.waiters[f.next] = who
	f.users.Add(who.user, int64(who.size))
	return f.next
}

func (f *front) removeLocked(id uint64) (waiter, bool) {
	w, ok := f.waiters[id]
	delete(f.waiters, id)
	f.users.Add(w.user, -int64(w.size))
	w.drain.release()
	return w, ok
}

// exceedsShare reports whether the other unanswered requests of a call's end user exceed a share of
// callLimit. The call must have a waiter.
func (f *front) exceedsShare(call *router.Call) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return share.Exceeded(f.users[functions.UserOf(call.Ext)]-int64(len(call.Body)), callLimit)
}

func (f *front) forget(id uint64) {
	f.mu.Lock()
	f.removeLocked(id)
	f.mu.Unlock()
}

func (f *front) answer(id uint64, answer router.Answer) {
	f.mu.Lock()
	waiting, ok := f.removeLocked(id)
	f.mu.Unlock()
	if !ok {
		return
	}
	if waiting.gateway != nil && waiting.peer == "" { // otherwise the process of the task counts it
		waiting.gateway.usage.Finish(wire.UsageTotals{BytesOut: int64(len(answer.Body))})
	}
	waiting.tell(answer)
}

func (f *front) dispatch(ctx context.Context, call *router.Call) (router.Answer, error) {
	g, known := f.lookup(call)
	if g == nil && f.leader != nil {
		return wire.Await(ctx, call, func(tell func(router.Answer)) uint64 { return f.pass(call, tell) }, f.forget)
	}
	if g == nil && known {
		return refusal(http.StatusServiceUnavailable, "job-not-running", "the job is not running",
			"the job that has "+call.Type+" is starting, recovering or stopped (see weir jobs); retry, with the same Idempotency-Key if you sent one"), nil
	}
	if g == nil {
		return refusal(http.StatusNotFound, "function-not-running", "no running job has this function",
			fmt.Sprintf("function %s in namespace %s is not deployed, or its job is not running; see weir jobs", call.Type, call.Namespace)), nil
	}
	return wire.Await(ctx, call, func(tell func(router.Answer)) uint64 { return f.take(g, call, tell) }, f.forget)
}

// pass sends a call to the JobManager, who knows where its task is.
func (f *front) pass(call *router.Call, tell func(router.Answer)) uint64 {
	who := waiter{tell: tell}
	l := f.leader()
	if l != nil {
		who.peer = l.jobManager
	}
	id := f.wait(who)
	c := wire.NewCall(call, id, f.endpoint.Name())
	if l == nil || f.over.Load() || !f.endpoint.TrySend(l.jobManager, c) {
		f.answer(id, unreachable("the JobManager"))
	}
	return id
}

// take brings a call to the task that owns its address, here or in another TaskManager, and has tell called once, unless the
// correlation that it returns is forgotten before.
func (f *front) take(g *gateway, call *router.Call, tell func(router.Answer)) (correlation uint64) {
	_, key := g.storedAddress(call.Type, call.Key)
	drain, ok := g.drain.admit(call)
	if !ok {
		tell(notDelivered())
		return 0
	}
	elsewhere := g.remoteOwner(key)
	correlation = f.wait(waiter{gateway: g, peer: elsewhere, tell: tell, user: functions.UserOf(call.Ext), size: len(call.Body), drain: drain})
	if elsewhere != "" {
		c := wire.NewCall(call, correlation, f.endpoint.Name())
		c.Attempt = g.attempt
		if !f.endpoint.TrySend(elsewhere, c) {
			f.answer(correlation, unreachable("the TaskManager that owns this key"))
		}
		if g.running.Load() == nil { // close may have come before wait
			f.answer(correlation, recovering())
		}
		return correlation
	}
	if refused := f.enter(g, call, correlation); refused != nil {
		f.answer(correlation, *refused)
	}
	return correlation
}

// enter puts a call into the mailbox of its task, or says why not.
func (f *front) enter(g *gateway, call *router.Call, correlation uint64) *router.Answer {
	var refused router.Answer
	call = g.storedCall(call)
	if call.Watch != nil && call.Watch.Close {
		return g.unsubscribe(call)
	}
	id, runs := g.callee(call.Type)
	p := g.plan.Load()
	if killsOrphan(p, call) {
		runs = true
	} else if runs {
		if refused := g.checkPolicy(p, call); refused != nil {
			return refused
		}
		if refused := checkHandler(p, &p.Functions[id], call); refused != nil {
			return refused
		}
		if refused := g.checkLoaded(p.Job, call); refused != nil {
			return refused
		}
	}
	loads := functions.Ext(call.Ext, router.TagRelease) == nil // a release frees state, and is not sent again
	switch over := g.tenant.Exhausted(time.Now().UnixMilli()); {
	case loads && over != "":
		refused = refusal(http.StatusTooManyRequests, "quota-used-up", "the namespace has exceeded its quota",
			fmt.Sprintf("namespace %s has exceeded its quota of %s (see weir quota %s); retry later or raise the quota", call.Namespace, over, call.Namespace))
	case loads && g.overloaded(p, call):
		refused = refusal(http.StatusServiceUnavailable, "overloaded", "the job is overloaded",
			"the job has too many pending messages or too much unpublished output; retry later")
	case !runs: // whoever sent the call here knows of a version that takes over, or of one that did
		refused = refusal(http.StatusServiceUnavailable, "job-not-running", "the version with this function is not running",
			"the job that has "+call.Type+" is switching versions; retry, with the same Idempotency-Key if you sent one")
	case loads && !call.Redrive && !call.ReadOnly && g.lettersFull() && p.Functions[id].Access(call.Handler) != abi.AccessRead:
		refused = tooManyLetters(p.Job.Name)
	case len(call.Key) == 0 || len(call.Key) > keyed.MaxKeyBytes:
		refused = refusal(http.StatusBadRequest, "bad-key", "invalid key length", fmt.Sprintf("the key has %d bytes; it must have 1 to %d", len(call.Key), keyed.MaxKeyBytes))
	case len(call.Idempotency) > keyed.MaxIdempotencyBytes:
		refused = refusal(http.StatusBadRequest, "bad-idempotency-key", "malformed Idempotency-Key",
			fmt.Sprintf("the Idempotency-Key has %d bytes; the limit is %d", len(call.Idempotency), keyed.MaxIdempotencyBytes))
	case call.Watch != nil:
		return g.poll(p, id, call, correlation)
	case !g.takesCalls(call.Key) || !g.enqueue(addRequest(callMessage(call, id, correlation), p, call)):
		refused = notDelivered()
	default:
		return nil
	}
	return &refused
}

// serve takes a call that came to another role, which waits for Reply. An answer that finds no room on the way back is made a
// short one: its effects stand.
func (f *front) serve(g *gateway, c *wire.Call, reply func(*wire.Reply) bool) {
	tell := func(a router.Answer) {
		if !reply(wire.NewReply(c.ID, &a)) {
			lost := refusal(http.StatusServiceUnavailable, "answer-lost", "the response could not be delivered",
				"the request was committed, but the connection between two Weir processes is congested; retry with the same Idempotency-Key to get the stored response")
			reply(wire.NewReply(c.ID, &lost)) // who waits has a deadline
		}
	}
	if g == nil {
		tell(notDelivered())
		return
	}
	call := c.Call()
	drain, ok := g.drain.admit(call)
	if !ok {
		tell(notDelivered())
		return
	}
	correlation := f.wait(waiter{gateway: g, tell: tell, expires: time.Now().Add(keyed.ConnectionTTL), user: functions.UserOf(call.Ext), size: len(call.Body), drain: drain})
	if refused := f.enter(g, call, correlation); refused != nil {
		f.answer(correlation, *refused)
	}
}

// unreachable turns a call away that was not sent.
func unreachable(who string) router.Answer {
	return refusal(http.StatusServiceUnavailable, "unreachable", "the task cannot be reached right now",
		who+" is unreachable or overloaded, so the request was not sent; retry")
}

// notDelivered refuses a call that reached no task, so that it can be sent again without an
// idempotency key.
func notDelivered() router.Answer {
	return refusal(http.StatusServiceUnavailable, "job-not-running", "the job is not running",
		"the job is starting, restarting or stopping, and the request had no effect; retry")
}

func recovering() router.Answer {
	return refusal(http.StatusServiceUnavailable, "attempt-ended", "the job is recovering", "retry with the same Idempotency-Key")
}

func refusal(status int, kind, title, detail string) router.Answer {
	return router.Answer{Status: status, Problem: &router.Problem{Type: kind, Title: title, Status: status, Detail: detail}}
}

func callMessage(call *router.Call, target uint16, correlation uint64) *functions.Message {
	m := &functions.Message{
		Target: target, Sender: functions.NoSender, Kind: functions.KindRequest, Time: time.Now().UnixMilli(),
		Key: append([]byte(nil), call.Key...), Value: append([]byte(nil), call.Body...), Ext: append([]byte(nil), call.Ext...),
	}
	m.Ext = functions.AppendExt(m.Ext, functions.TagCorrelation, binary.LittleEndian.AppendUint64(nil, correlation))
	if call.Idempotency != "" {
		m.Ext = functions.AppendExt(m.Ext, functions.TagIdempotency, []byte(call.Idempotency))
	}
	if at := functions.Ext(call.Ext, functions.TagTimestamp); len(at) == 8 { // a webhook or a redriven record
		m.Time = int64(binary.LittleEndian.Uint64(at))
	}
	if call.Alone {
		m.Ext = functions.AppendExt(m.Ext, functions.TagAlone, nil)
	}
	if call.Redrive {
		m.Ext = functions.AppendExt(m.Ext, functions.TagRedrive, nil)
	}
	return m
}
