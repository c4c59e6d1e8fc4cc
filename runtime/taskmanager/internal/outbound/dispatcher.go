// Package outbound makes a task's durable calls to HTTP services.
//
// A pending call is stored as a delayed message from an address to itself, so it is checkpointed,
// restored and rescaled like a timer. Its token is the Idempotency-Key, and its due time is that of
// the next attempt. Unlike a timer, the entry remains when its alarm fires. It is deleted in the
// epoch that queues the result, so the function gets exactly one result however often the request
// was sent. For a response that arrives in parts, see streams. For calls whose outcome is unknown,
// see doubt. For those that wait for an operator after a restore, see Holds.
package outbound

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/callreview"
	"github.com/weir-run/weir/runtime/taskmanager/internal/dispatch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// PendingLimit is the size of pending calls at which a task pauses its ingresses.
	PendingLimit = 32 << 20
	// requestLimit is the size of pending calls at which a task refuses requests.
	requestLimit = 2 * PendingLimit
	// ticketBytes estimates the memory of a pending call in addition to its state entry.
	ticketBytes = 256
)

// Config connects a Dispatcher to the other components of its task.
type Config struct {
	Scope   *scope.Scope
	State   statestore.Backend
	Timers  *timers.Index
	Queue   *queue.Queue
	Route   func(*functions.Message) (remote bool)
	Output  *output.Buffer
	Account *quota.Account
	Meter   *monitor.Meter
	Tracer  *monitor.Tracer
	Send    router.CallService // if nil, every call fails
	Wake    chan struct{}      // the task's wake channel
	Attempt wire.Attempt

	RestoredAt int64 // see checkpoint.Manifest

	Rates      *Rates
	LocalTasks []int // the job's tasks that share Rates
}

// Dispatcher sends one task's calls. It belongs to the task's goroutine, except for Committed
// and Status.
type Dispatcher struct {
	Config
	Holds Holds

	tickets     map[string]*ticket // by entry key
	uncommitted []*ticket          // in order of creation
	callers     map[uint64]int     // the number of tickets of each
	steps       stepIndex
	tags        tagIndex
	streams     streams
	endings     []ending
	stopped     []*ticket // wait for SaveStopped
	releases    []release // in order of their triggers
	lines       []*line
	bytes       int
	userBytes   int // the part of bytes that end users caused
	users       share.Tally
	health      health
	places      places

	// Ended, if set, gets the start and the end of each call, and whether the log needs it even in a replay.
	Ended func(e *inputlog.Entry, needed bool)

	committed atomic.Uint64 // the last committed trigger
	awaited   atomic.Bool   // a call waits for a commit
	pool      *dispatch.Pool[attempt]

	nextScan int64 // of RetryDue, by Scope.Steady
}

// New returns a Dispatcher without calls. Restored calls arrive through Restore or Due.
func New(c Config) *Dispatcher {
	d := &Dispatcher{
		Config: c, tickets: map[string]*ticket{}, callers: map[uint64]int{}, steps: stepIndex{}, tags: tagIndex{}, streams: streams{unhandled: map[string]*ticket{}},
		pool: dispatch.NewPool(c.Wake, func(a *attempt) { a.run(c.Send) }),
	}
	d.Holds = Holds{Report: callreview.Report{Scope: c.Scope, State: c.State}, calls: d, tickets: map[string]*ticket{}, lastResult: map[string]int64{}}
	return d
}

// Pending returns the number of calls without a result.
func (d *Dispatcher) Pending() int { return len(d.tickets) }

// Awaits reports whether any function with a key has a call without a result.
func (d *Dispatcher) Awaits(key []byte) bool {
	return len(d.callers) > 0 && d.callers[functions.Hash(key)] > 0
}

// Bytes returns the size of the calls that Pending counts, less the reserve for end users.
func (d *Dispatcher) Bytes() int { return d.bytes - min(d.userBytes, requestLimit) }

// Usage returns the shares of end users in the pending calls.
func (d *Dispatcher) Usage() share.Usage {
	return share.Usage{Kind: share.Calls, Limit: requestLimit, AtLimit: d.bytes >= requestLimit, Users: d.users}
}

func (d *Dispatcher) charge(user functions.User, size int) {
	d.bytes += size
	if user != functions.NoUser {
		d.userBytes += size
		d.users.Add(user, int64(size))
	}
}

// AwaitsCommit reports whether a call was made in the open epoch.
func (d *Dispatcher) AwaitsCommit() bool {
	return len(d.uncommitted) > 0 && d.uncommitted[len(d.uncommitted)-1].created == d.Scope.Trigger
}

// Apply carries out a Request op of the invocation of m, which has passed Check. It appends the entry
// that the caller must write to the state. The Idempotency-Key is random, unless link has one.
func (d *Dispatcher) Apply(writes []statestore.Entry, m *functions.Message, op *abi.Op, link []byte) []statestore.Entry {
	if IsCancel(op) {
		d.cancelTagged(m, op)
		return writes
	}
	group, key := d.Scope.GroupOf(m.Key), functions.Ext(link, functions.TagIdempotency)
	// Concurrent fetches can repeat the same step, and an operator can rewind an ingress to the cause of
	// a pending call. Each call needs an entry of its own.
	if len(key) == 0 || (len(op.Target) == 0 || d.Scope.Secret != nil) && d.ticketOf(d.Timers.Cancel(group, m.Target, m.Key, key).Key) != nil {
		key = []byte(rand.Text())
	}
	c := newCall(m, op, string(key), d.Scope.Now)
	c.link, c.trace = link, d.Tracer.Context(m)
	if d.Scope.Unfinished[string(key)] {
		c.link = identity.Without(link, tags.Quiet)
	}
	if len(op.Target) == 0 {
		if err := c.resolveFetch(d.Scope.Plan.Job); err != nil {
			d.Queue.Append(c.message(d.refuse(c, err)))
			return writes
		}
	}
	c.Callee = cmp.Or(string(abi.PseudoHeader(c.headers, headerCallee)), d.lineOf(c.Service).callee)
	if d.Ended != nil || d.Holds.keyMemory(c) != 0 {
		c.Made = d.Scope.Now
	}
	entry := d.Timers.Schedule(group, c.encode())
	t := d.track(&entry, c)
	t.awaited = d.Scope.CatchUp.Awaits(m.Ext)
	if d.Holds.needsReview(c) {
		d.Holds.unreviewed = append(d.Holds.unreviewed, t)
	} else {
		if t.first.Place != 0 && !c.onlyReads() {
			t.send.By = replayplan.ByReplay
		}
		if !d.places.withholds(t) {
			d.keepCall(t, c)
		}
		d.sendAfterCommit(t)
	}
	d.count(c, false)
	d.Account.Charge(quota.EgressBytes, int64(len(op.Key)+len(op.Value)))
	return append(writes, entry)
}

func (d *Dispatcher) sendAfterCommit(t *ticket) {
	if !d.places.withholds(t) {
		d.reopen(t) // in the checkpoint that lets it be sent, so that no crash loses the entry
	}
	t.created = d.Scope.Trigger
	d.uncommitted = append(d.uncommitted, t)
	d.awaited.Store(true)
}

// Due handles the alarm of a call's entry. An entry without a ticket was restored, so it is committed.
func (d *Dispatcher) Due(e *statestore.Entry) error {
	t := d.ticketOf(e.Key)
	if t == nil {
		c, err := decodeCall(e)
		if err != nil {
			return err
		}
		t = d.adopt(e, c)
	}
	if t.backoff {
		t.line.push(t)
		d.Scope.Worked = true
	}
	return nil
}

func (d *Dispatcher) lineOf(service string) *line {
	for _, l := range d.lines {
		if l.service == service {
			return l
		}
	}
	d.lines = append(d.lines, &line{config: &d.Config, service: service, meter: d.Meter.Service(service)})
	return d.lines[len(d.lines)-1]
}

// Committed releases the calls made before a trigger. Any goroutine may call it.
func (d *Dispatcher) Committed(trigger uint64) {
	d.committed.Store(trigger)
	if d.awaited.Load() {
		select {
		case d.Wake <- struct{}{}:
		default: // the task is awake
		}
	}
}

// LastCommitted returns the trigger of the last commit in this attempt, or 0.
func (d *Dispatcher) LastCommitted() uint64 { return d.committed.Load() }

// Turn handles finished attempts and starts new ones, unless the queue has no room for results.
func (d *Dispatcher) Turn() error {
	if len(d.tickets)+len(d.uncommitted)+len(d.releases)+d.pool.Busy() == 0 {
		d.pool.Shrink()
		return nil
	}
	for _, r := range d.pool.Take(nil) {
		if r.rest == nil {
			r.ticket.line.inFlight--
			if r.response.Rest == nil {
				r.ticket.cancel()
			}
		}
		if err := d.finish(r); err != nil {
			return err
		}
	}
	if err := d.limitHeld(); err != nil {
		return err
	}
	for len(d.uncommitted) > 0 && d.uncommitted[0].created < d.committed.Load() {
		t := shift(&d.uncommitted)
		t.line.push(t)
	}
	d.sendReleases()
	d.awaited.Store(len(d.uncommitted)+len(d.releases) > 0)
	for _, l := range d.lines {
		service := d.Scope.Plan.Job.Service(l.service)
		for t := l.next(service); t != nil; t = l.next(service) {
			if err := d.start(t, service); err != nil {
				return err
			}
		}
	}
	return nil
}

// Wait shortens an idle task's sleep, so that it wakes when a call may be sent.
func (d *Dispatcher) Wait(wait time.Duration) time.Duration {
	if len(d.Holds.restarted) > 0 {
		wait = min(wait, time.Duration(restartMillis-d.Scope.Steady)*time.Millisecond)
	}
	for _, l := range d.lines {
		if len(d.tickets) > 0 && !l.wakeAt.IsZero() {
			wait = min(wait, time.Until(l.wakeAt))
		}
	}
	return max(wait, 0)
}

func shift[T any](items *[]T) T {
	first := (*items)[0]
	clear((*items)[:1])
	*items = (*items)[1:]
	return first
}

// Close cancels the requests and streams. It restores the alarms of their calls, because the next
// attempt may adopt the timer index instead of rebuilding it.
func (d *Dispatcher) Close() {
	d.sendReleases()
	for a := range d.pool.InFlight {
		a.ticket.cancel()
	}
	for _, l := range d.lines {
		l.release()
	}
	d.pool.Close()
	maps.Copy(d.tickets, d.Holds.tickets)
	for _, key := range slices.Sorted(maps.Keys(d.tickets)) { // sorted, so that simulated runs replay
		t := d.tickets[key]
		if t.stream != nil {
			t.cancel()
		}
		d.Timers.NoteCall(t.group, t.key)
		if !t.backoff {
			d.Timers.Requeue([]timers.Alarm{{Group: t.group, Due: t.due, Name: []byte(t.key)}})
		}
	}
}
