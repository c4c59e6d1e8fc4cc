// Package remote invokes StateFun remote functions without blocking their task.
//
// A Dispatcher keeps each address's messages until a response to them has been applied. It sends
// them in batches, one at a time per address. A call changes nothing while it is in flight, and
// snapshots store its messages as if they were still queued. So checkpoints never wait for an
// endpoint, and recovery simply repeats the calls.
//
// An address is always in exactly one place: its function's ready list, a call in flight, or the
// retry heap.
package remote

import (
	"container/heap"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/dispatch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/statestore"
)

const (
	// messageCost is what a message counts towards queue.ParkedLimit in addition to its size. It
	// limits a task's backlog, which every snapshot contains, to about 30,000 messages.
	messageCost = 1 << 10
	// addressCost limits the backlog to about 10,000 addresses. Reading further ahead rarely fills
	// batches, and costs memory and snapshot time (make bench-peers PEERFLAGS=-remote).
	addressCost = 2 << 10
	// flightBytes is the size of an endpoint's requests in flight at which no more are started.
	flightBytes = 64 << 20
	// callsPerTurn limits the calls that one turn starts, so that barriers do not wait long.
	callsPerTurn = 256
)

// Dispatcher runs the remote functions of one task, and belongs to that task's goroutine. Turn,
// Wait, Delay and Close may be called on a nil Dispatcher.
type Dispatcher struct {
	effects.Task
	// RespondToRead is inspect.Server.RespondToRead. It must be set before the first Turn.
	RespondToRead func(*functions.Message, router.Answer)

	effects    *effects.Applier
	config     []byte                           // for extended requests
	endpoints  map[functions.TypeName]*endpoint // never changes
	functions  map[name]*function
	addresses  map[name]*address
	waiting    []*function // those with ready addresses
	retries    retryHeap
	stuck      stuckKeys
	ids        messageIDs
	pool       *dispatch.Pool[call]
	completing *call  // nil outside complete
	chunk      []byte // what allocate has not handed out yet

	// Scratch buffers.
	done     []*call
	starting []*address
	entries  []statestore.Entry
	messages []functions.Message
	request  statefun.Request
	response statefun.Response
	values   statefun.Values
	stored   []byte
	last     batch.Batch // the message that a call's effects are attributed to
}

// name is a function's name or an address's stored key, with the ID of its namespace's wildcard.
type name struct {
	target uint16
	text   string
}

// function is a remote function type.
type function struct {
	name
	endpoint     *endpoint
	schema       statefun.Schema
	types, drops []byte // see typesOf
	ready        []*address
	addresses    int
	health       health
	// succeeded has the time of the last success of each handler that has failed.
	succeeded map[string]int64
}

// address holds the unprocessed messages of one key.
type address struct {
	function *function
	key      []byte
	pending  []byte // encoded messages; append-only, because snapshots share them
	inChunk  bool   // the spare capacity of pending belongs to other addresses
	named    uint64 // the trigger whose checkpoint makes the IDs of pending final, or 0
	retry    retryState
}

// New returns a Dispatcher, or nil if the job has no endpoints. It signals wake when a call completes.
func New(a *effects.Applier, open func(namespace string, e *functions.Endpoint) (Client, error), wake chan struct{}) (*Dispatcher, error) {
	job := a.Scope.Plan.Job
	if !a.Scope.Plan.HasRemote {
		return nil, nil
	}
	if open == nil {
		return nil, errors.New("this TaskManager cannot call remote functions")
	}
	d := &Dispatcher{
		Task: a.Task, effects: a, config: statefun.EncodeConfig(job.Config), pool: dispatch.NewPool(wake, (*call).send),
		endpoints: map[functions.TypeName]*endpoint{}, functions: map[name]*function{}, addresses: map[name]*address{},
	}
	for _, spec := range job.Endpoints() {
		client, err := open(job.Namespace, spec)
		if err != nil {
			d.Close()
			return nil, fmt.Errorf("open endpoint %s: %w", spec.Functions, err)
		}
		d.endpoints[spec.Functions] = &endpoint{spec: spec, client: client}
	}
	a.Queue.SetHolder(d)
	return d, nil
}

// Close abandons the calls in flight and waits for their goroutines.
func (d *Dispatcher) Close() {
	if d == nil {
		return
	}
	for _, e := range d.endpoints {
		e.client.Close()
	}
	d.pool.Close()
}

// Run copies a batch of messages for remote functions. Later turns make their calls.
func (d *Dispatcher) Run(b *batch.Batch) error {
	d.Heat.Add(b.Messages[:b.Len], d.Scope.Now)
	for i := range b.Len {
		if err := d.add(&b.Messages[i]); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dispatcher) add(m *functions.Message) error {
	a := d.addresses[name{m.Target, string(m.Key)}]
	idle := a == nil
	if idle {
		if len(m.Key) > keyed.MaxKeyBytes || !utf8.Valid(m.Key) { // the SDKs cannot decode other IDs
			return d.deadLetter(m, fmt.Sprintf("the key of a remote function must be UTF-8, and have at most %d bytes with the function's name", keyed.MaxKeyBytes))
		}
		f := d.functionOf(m)
		if f == nil {
			t, _ := functions.UserAddress(d.Scope.Plan.Functions[m.Target].Name, m.Key)
			return d.deadLetter(m, "no endpoint in the job's current version has the function "+t.String())
		}
		a = &address{function: f, key: slices.Clone(m.Key), inChunk: true}
		d.addresses[name{m.Target, string(m.Key)}] = a
		f.addresses++
		d.Queue.AddHeld(addressCost)
	} else if a.inChunk {
		a.pending, a.inChunk = slices.Clip(a.pending), false
	}
	m = d.name(a, m)
	if idle {
		a.pending = d.allocate(m.Size())
	}
	a.pending = functions.AppendMessage(a.pending, m)
	d.Queue.AddHeld(m.Size() + messageCost)
	if idle {
		d.schedule(a)
	}
	return nil
}

func (d *Dispatcher) functionOf(m *functions.Message) *function {
	text, _ := functions.SplitRemoteKey(m.Key)
	if f := d.functions[name{m.Target, string(text)}]; f != nil {
		return f
	}
	t, _ := functions.UserAddress(d.Scope.Plan.Functions[m.Target].Name, m.Key)
	spec := d.Scope.Plan.Job.EndpointFor(t)
	if spec == nil {
		return nil
	}
	f := &function{name: name{m.Target, t.Name}, endpoint: d.endpoints[spec.Functions]}
	f.types, f.drops = d.typesOf(t, spec)
	d.functions[f.name] = f
	return f
}

// consume removes the first messages of an address.
func (d *Dispatcher) consume(a *address, messages []functions.Message) {
	d.release(a, messages)
	d.Scope.Changed()
}

// release is consume for messages that need no checkpoint, because they may run again.
func (d *Dispatcher) release(a *address, messages []functions.Message) {
	for i := range messages {
		size := messages[i].Size()
		a.pending = a.pending[size:]
		d.Queue.AddHeld(-size - messageCost)
	}
	a.retry.progress(len(messages))
	d.stuck.remove(a)
}

// schedule makes an address ready for its next call, or drops it if it has no messages left.
func (d *Dispatcher) schedule(a *address) {
	f := a.function
	if len(a.pending) == 0 {
		delete(d.addresses, name{f.target, string(a.key)})
		d.Queue.AddHeld(-addressCost)
		if f.addresses--; f.addresses == 0 && len(f.schema) == 0 { // senders can make up names
			delete(d.functions, f.name)
		}
		return
	}
	if len(f.ready) == 0 {
		d.waiting = append(d.waiting, f)
	}
	f.ready = append(f.ready, a)
}

// Held implements queue.Holder.
func (d *Dispatcher) Held(function uint16, key []byte) []byte {
	if a := d.addresses[name{function, string(key)}]; a != nil {
		return a.pending
	}
	return nil
}

// Turn applies the completed calls and starts new ones.
func (d *Dispatcher) Turn() error {
	if d == nil {
		return nil
	}
	if err := d.completeCalls(); err != nil {
		return err
	}
	for len(d.retries) > 0 && d.retries[0].retry.due <= d.Scope.Steady {
		d.schedule(heap.Pop(&d.retries).(*address))
	}
	return d.startCalls()
}

// Wait shortens an idle task's sleep so that it wakes for the next retry or probe.
func (d *Dispatcher) Wait(wait time.Duration) time.Duration {
	if d == nil {
		return wait
	}
	until := func(due int64) { wait = min(wait, time.Duration(max(due-d.Scope.Steady, 0))*time.Millisecond) }
	if len(d.retries) > 0 {
		until(d.retries[0].retry.due)
	}
	for _, f := range d.waiting {
		if f.endpoint.hasRoom() {
			until(f.health.nextProbe)
		}
	}
	return wait
}

// Delay names the keys that are stuck, or else returns the error of an endpoint whose last call failed,
// or "". Any goroutine may call it.
func (d *Dispatcher) Delay() (cause string) {
	if d == nil {
		return ""
	}
	if stuck := d.stuck.String(); stuck != "" {
		return stuck
	}
	for _, e := range d.endpoints {
		if failure := e.failure.Load(); failure != nil {
			cause = max(cause, *failure) // independent of the map's order
		}
	}
	return cause
}

// Shrink releases the goroutines and buffers of an idle Dispatcher, which may be nil.
func (d *Dispatcher) Shrink() {
	if d == nil {
		return
	}
	d.pool.Shrink()
	d.request, d.response = statefun.Request{}, statefun.Response{}
	d.entries, d.messages, d.values, d.stored = nil, nil, nil, nil
}

// entry returns an empty state entry for an address.
func (d *Dispatcher) entry(a *address) statestore.Entry {
	hash := functions.Hash(a.key)
	state := d.Scope.Plan.Functions[a.function.target].States[0]
	return statestore.Entry{Group: functions.GroupOf(hash, d.Scope.Groups), State: state, Hash: hash, Key: a.key}
}
