// Package executor runs a task's messages in batches and applies their effects.
//
// Each guest call has three steps. prepare reads the states and encodes the request. invoke calls
// the guest and changes no state, queue or output. apply validates the response and carries out its
// effects, all or none per message. If a failure cannot be attributed to one message, the affected
// messages run again one by one.
//
// To add an effect, define its op in sdk/abi, validate it in applier.checkOp and carry it out in
// applier.applyOps.
package executor

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/collections"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/heat"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/steps"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/statestore"
)

// scanMessages limits how many queued messages one turn examines to fill the batches.
const scanMessages = 4 * batch.MaxMessages

// Config connects an Executor to the other components of its task.
type Config struct {
	Scope     *scope.Scope
	State     *keyed.Store
	Broadcast *keyed.Broadcaster
	Queue     *queue.Queue
	Exchange  *exchange.Exchange
	Timers    *timers.Index
	Output    *output.Buffer
	Calls     *outbound.Dispatcher
	Account   *quota.Account
	Meter     *monitor.Meter  // optional
	Tracer    *monitor.Tracer // optional

	Seed       uint64 // random per attempt
	LocalTasks int    // number of the job's tasks in this process
	GuestLog   func(level int, text []byte)
}

// Executor builds one batch per module and runs it. It belongs to the task's goroutine.
type Executor struct {
	Remote *remote.Dispatcher // nil unless the job has endpoints

	// Other goroutines may use these as they document.
	Capture capture.Recorder
	Heat    heat.Sampler
	Shares  Shares

	scope     *scope.Scope
	state     *keyed.Store
	broadcast *keyed.Broadcaster
	queue     *queue.Queue
	timers    *timers.Index
	output    *output.Buffer
	meter     *monitor.Meter
	tracer    *monitor.Tracer

	runner  runner
	applier applier
	maps    collections.Buffer
	windows *windows.Driver // nil until needed

	workflows *workflowHost // nil until needed

	batches    []invocation        // by module
	part       *invocation         // scratch for callParts
	single     *invocation         // scratch for callPerFunction
	leftovers  []functions.Message // messages to run again one by one
	control    []functions.Message // see RunQueued
	fired      []statestore.Entry  // scratch for Fire
	timerBytes scratch.Arena       // backs the timers in the batches
	prefetched int                 // queue position up to which states were prefetched
	baseSeed   uint64
	sequence   uint64       // counts messages and calls
	chain      *steps.Chain // nil until steps run
}

// New returns an Executor. It creates module instances on demand, unless Start does so first.
func New(c Config) *Executor {
	modules := len(c.Scope.Plan.Modules)
	x := &Executor{
		scope: c.Scope, state: c.State, broadcast: c.Broadcast, queue: c.Queue, timers: c.Timers,
		output: c.Output, meter: c.Meter, tracer: c.Tracer,
		batches: make([]invocation, modules), baseSeed: c.Seed,
		Shares: Shares{scope: c.Scope, state: c.State, output: c.Output, calls: c.Calls, account: c.Account},
	}
	x.applier = applier{scope: c.Scope, state: c.State, exchange: c.Exchange, timers: c.Timers, output: c.Output, calls: c.Calls, tracer: c.Tracer}
	x.applier.lastRequest = 1e19 + c.Seed%8e18 // stored in decimal; a fixed length lets simulated runs replay
	c.State.AnswerCaller = x.applier.answerCaller
	x.maps = collections.New(c.Scope, c.State, c.Seed, &x.applier.writes)
	x.runner = runner{
		scope: c.Scope, account: c.Account, state: c.State, maps: &x.maps, log: &functionLog{plan: c.Scope.Plan, write: c.GuestLog},
		mayScout: c.LocalTasks <= scoutingTasks, invokers: make([]plan.Invoker, modules),
	}
	return x
}

// Start creates the module instances, so that a module that cannot start fails the deployment.
func (x *Executor) Start() error {
	instances, err := NewInstances(x.scope.Plan, x.runner.log.write)
	if err == nil {
		x.Switch(instances)
	}
	return err
}

// Switch replaces the task's plan and takes ownership of next. No batch may be pending.
func (x *Executor) Switch(next *Instances) {
	x.runner.closeInstances()
	x.scope.Plan, x.runner.invokers, x.runner.log = next.Plan, next.invokers, next.log
	x.batches = make([]invocation, len(next.invokers))
	x.applier.targets = targetCache{}
	x.windows = nil // the new plan may drop states whose panes are cached
	x.maps.Shrink()
	x.scope.Stats.Warm.Store(true)
}

// Release closes the module instances and frees the buffers. The next batch recreates them.
func (x *Executor) Release() {
	x.runner.closeInstances()
	clear(x.batches)
	x.Remote.Shrink()
	x.timerBytes, x.fired, x.chain, x.windows, x.workflows = nil, nil, nil, nil, nil
	x.applier.writes, x.applier.effects, x.applier.ext, x.applier.links = nil, nil, nil, nil
	x.maps.Shrink()
	x.scope.Stats.Warm.Store(false)
}

// Reset empties the batches. Call it before adding the first message of a round.
func (x *Executor) Reset() {
	x.applier.fuel = 0
	for i := range x.batches {
		x.batches[i].Reset()
	}
}

// Batch returns a module's batch, for callers that write messages in place and then call RunIfFull.
func (x *Executor) Batch(module int) *batch.Batch { return &x.batches[module].Batch }

// Add adds a message that bypasses the queue, and runs its batch if that is full. The message's
// memory must stay valid until Flush.
func (x *Executor) Add(m *functions.Message, hash uint64) error {
	if x.queue.ParkIfBlocked(m) {
		return nil
	}
	module := x.scope.Plan.Functions[m.Target].Module
	if module < 0 {
		return x.fail(m, plan.NoModule)
	}
	x.batches[module].Add(m, hash)
	return x.RunIfFull(module)
}

// RunIfFull runs and resets a module's batch if it is full.
func (x *Executor) RunIfFull(module int) error {
	b := &x.batches[module]
	if !b.Full() {
		return nil
	}
	err := x.callModule(module)
	b.Reset()
	return err
}

// Flush runs all non-empty batches.
func (x *Executor) Flush() error {
	for i := range x.batches {
		if x.batches[i].Len == 0 {
			continue
		}
		if err := x.callModule(i); err != nil {
			return err
		}
	}
	return nil
}

// RunQueued fills the batches from the queue until one is full or has limit messages, and runs
// them. It returns the state reads, read-only requests and broadcast changes that it dequeued, which
// the caller must handle before Recycle.
func (x *Executor) RunQueued(limit int) (control []functions.Message, err error) {
	for module := range x.batches { // the timers of several functions can fill a batch
		if err := x.RunIfFull(module); err != nil {
			return nil, err
		}
	}
	if err := x.prefetch(); err != nil {
		return nil, err
	}
	if err := x.collect(limit); err != nil {
		return nil, err
	}
	return x.control, x.Flush()
}

// Recycle releases the memory of the messages that RunQueued handled.
func (x *Executor) Recycle() {
	clear(x.control)
	x.control = x.control[:0]
	x.queue.Recycle()
	x.timerBytes.Recycle()
}

// prefetchMessages is the number of queued messages whose states are prefetched together.
const prefetchMessages = 8 * batch.MaxMessages

// prefetch loads the states of the oldest queued messages, once the previous ones have run.
func (x *Executor) prefetch() error {
	if x.queue.Position() < x.prefetched {
		return nil
	}
	x.prefetched = x.queue.Position()
	return x.state.Prefetch(func(yield func(uint16, []byte) bool) {
		var m functions.Message
		left := prefetchMessages
		for _, chunk := range x.queue.Chunks() {
			for ; len(chunk) > 0; left-- {
				n, err := functions.ParseMessage(chunk, &m)
				if err != nil || int(m.Target) >= len(x.scope.Plan.Functions) { // collect reports the error
					return
				}
				if left == 0 || !yield(m.Target, m.Key) {
					return
				}
				chunk, x.prefetched = chunk[n:], x.prefetched+n
			}
		}
	})
}

// collect moves messages from the queue to the batches until one is full or has limit messages.
func (x *Executor) collect(limit int) error {
	var m functions.Message
	for range scanMessages {
		ok, err := x.queue.Next(&m)
		if err != nil || !ok {
			return err
		}
		if int(m.Target) >= len(x.scope.Plan.Functions) {
			return fmt.Errorf("message for function id %d, but version %d of the job has %d functions", m.Target, x.scope.Plan.Version, len(x.scope.Plan.Functions))
		}
		function := &x.scope.Plan.Functions[m.Target]
		if m.Kind != functions.KindIngress && (m.Kind != functions.KindRead || len(m.Value) == 0) {
			x.scope.Expose()
		}
		if held.IsReport(&m) {
			if err := x.applier.settle(&m); err != nil {
				return err
			}
			continue
		}
		if m.Kind == functions.KindRead || m.Kind == functions.KindChange || isReadOnly(&m) || function.Step && m.Kind == functions.KindRequest {
			x.control = append(x.control, m)
			x.scope.Worked = true
			continue
		}
		if x.queue.ParkIfBlocked(&m) {
			x.scope.Worked = true
			continue
		}
		if refused := function.Rejects(&m); refused != "" {
			x.scope.Worked = true
			if err := x.reject(&m, refused); err != nil {
				return err
			}
			continue
		}
		b := &x.batches[function.Module]
		if m.Kind == functions.KindRequest {
			done, err := x.deduplicate(b.Messages[:b.Len], &m)
			if err != nil {
				return err
			}
			if done || x.Shares.refuse(&m) {
				x.scope.Worked = true
				continue
			}
			b.Isolated = b.Isolated || functions.Ext(m.Ext, functions.TagAlone) != nil
		}
		b.Add(&m, functions.Hash(m.Key))
		if b.Full() || b.Len >= limit {
			return nil
		}
	}
	return nil
}

// deduplicate reports whether a request must not run now. It replays the stored response to a
// repeated Idempotency-Key, and requeues a request whose original is in the same batch.
func (x *Executor) deduplicate(batched []functions.Message, m *functions.Message) (bool, error) {
	key := functions.Ext(m.Ext, functions.TagIdempotency)
	if key == nil {
		return false, nil
	}
	for i := range batched {
		if keyed.SameRequest(&batched[i], m) {
			x.queue.Append(m)
			return true, nil
		}
	}
	answer, err := x.state.Answer(m, key)
	if err != nil || answer.Status == 0 {
		return false, err
	}
	if keyed.Redriven(m) && answer.Problem != nil {
		return false, nil // the redrive of a failed request runs again
	}
	if answer.Held != nil && waits(m) {
		return true, x.state.Rejoin(m, key)
	}
	answer.Replayed = true
	x.output.Reply(m, answer)
	return true, nil
}
