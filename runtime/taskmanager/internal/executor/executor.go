// Package executor puts a task's messages into batches, and passes those to drivers; see Executor.
package executor

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ordered"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plain"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/steps"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/runtime/taskmanager/internal/workflows"
	"github.com/weir-run/weir/statestore"
)

// scanMessages limits how many queued messages one turn examines to fill the batches.
const scanMessages = 4 * batch.MaxMessages

// Executor builds one batch per module, from records, timers and the queue. It belongs to the task's
// goroutine. Each kind of function has a driver, and no driver calls the Executor:
//
//	Executor ─┬─▶ plain ───────────┬─▶ guest, then effects
//	          ├─▶ windows ─▶ plain ┤
//	          ├─▶ workflows ───────┤
//	          ├─▶ steps ───────────┘
//	          └─▶ remote ────────────▶ an endpoint, then effects
type Executor struct {
	effects.Task
	Shares Shares
	// Fired, if set, gets each processing-time timer that fires, with its key in the state.
	Fired func(name []byte, d *timers.Delayed, at int64)
	// Erased, if set, reports whether a replay must drop a message.
	Erased func(*functions.Message) bool
	Remote *remote.Dispatcher // nil unless the job has endpoints
	Gate   *ordered.Gate      // nil until an ordered function needs it

	effects *effects.Applier
	guest   *guest.Runner
	plain   *plain.Driver

	// These are nil until needed, so that an idle task stays small.
	windows   *windows.Driver
	workflows *workflows.Driver
	chain     *steps.Chain

	batches      []plain.Invocation  // by module
	control      []functions.Message // see RunQueued
	fired        []statestore.Entry  // scratch for Fire
	timerBytes   scratch.Arena       // backs the timers in the batches
	overdue      []timers.Alarm      // wait until it ends
	pausedForAny []string            // see pauseForAnyCall
	prefetched   int                 // queue position up to which states were prefetched
}

// New returns an Executor. It creates module instances on demand, unless Start does so first.
func New(t effects.Task, c guest.Config) *Executor {
	x := &Executor{Task: t, effects: effects.New(t, c.Seed), batches: make([]plain.Invocation, len(t.Scope.Plan.Modules))}
	x.Shares.task, x.Queue.Stamps = &x.Task, t.Scope.Plan.TimesRuns
	x.guest = guest.NewRunner(x.effects, c)
	x.plain = plain.New(x.effects, x.guest, nil)
	return x
}

// Start creates the module instances, so that a module that cannot start fails the deployment.
func (x *Executor) Start() error { return x.guest.Start() }

// Grown returns the bytes that the instances have added to their memory since they started.
func (x *Executor) Grown() int64 { return x.guest.Grown() }

// Switch replaces the task's plan and takes ownership of next. No batch may be pending.
func (x *Executor) Switch(next *guest.Instances) {
	x.guest.Switch(next)
	x.Gate.Close() // the new plan may have other priorities
	x.Scope.Plan, x.Queue.Stamps = next.Plan, next.Plan.TimesRuns
	x.batches = make([]plain.Invocation, len(next.Plan.Modules))
	x.windows = nil // the new plan may drop states whose panes are cached
	x.effects.Shrink()
}

// Release closes the module instances and frees the buffers. The next batch recreates them.
func (x *Executor) Release() {
	x.guest.Release()
	x.Gate.Close()
	clear(x.batches)
	x.Remote.Shrink()
	x.timerBytes, x.fired, x.chain, x.windows, x.workflows = nil, nil, nil, nil, nil
	x.effects.Shrink()
	x.Scope.Stats.Warm.Store(false)
}

// Close ends the remote calls, and leaves the timer index complete for the next attempt.
func (x *Executor) Close() {
	x.FollowLog(false)
	x.Remote.Close()
	x.Gate.Close()
}

// Reset empties the batches. Call it before adding the first message of a round.
func (x *Executor) Reset() {
	x.effects.Fuel = 0
	for i := range x.batches {
		x.batches[i].Reset()
	}
}

// Batch returns a module's batch, for callers that write messages in place and then call RunIfFull.
func (x *Executor) Batch(module int) *batch.Batch { return &x.batches[module].Batch }

// Add adds a message that bypasses the queue, and runs its batch if that is full. The message's
// memory must stay valid until Flush.
func (x *Executor) Add(m *functions.Message, hash uint64) error {
	if x.Queue.ParkIfBlocked(m) {
		return nil
	}
	module := x.Scope.Plan.Functions[m.Target].Module
	if module < 0 {
		return x.effects.Fail(m, x.Scope.Plan.Functions[m.Target].NoModule(), false)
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
	x.Queue.Recycle()
	x.timerBytes.Recycle()
}

// prefetchMessages is the number of queued messages whose states are prefetched together.
const prefetchMessages = 8 * batch.MaxMessages

// prefetch loads the states of the oldest queued messages, once the previous ones have run.
func (x *Executor) prefetch() error {
	if x.Queue.Position() < x.prefetched {
		return nil
	}
	x.prefetched = x.Queue.Position()
	return x.State.Prefetch(func(yield func(uint16, []byte) bool) {
		var m functions.Message
		left := prefetchMessages
		for _, chunk := range x.Queue.Chunks() {
			for ; len(chunk) > 0; left-- {
				n, err := functions.ParseMessage(chunk, &m)
				if err != nil || int(m.Target) >= len(x.Scope.Plan.Functions) { // collect reports the error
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
		retry := x.Queue.Released() > 0
		ok, err := x.Queue.Next(&m)
		if err != nil || !ok {
			return err
		}
		if int(m.Target) >= len(x.Scope.Plan.Functions) {
			return fmt.Errorf("message for function id %d, but version %d of the job has %d functions", m.Target, x.Scope.Plan.Version, len(x.Scope.Plan.Functions))
		}
		function := &x.Scope.Plan.Functions[m.Target]
		if m.Kind != functions.KindIngress && (m.Kind != functions.KindRead || len(m.Value) == 0) {
			x.Scope.Expose()
		}
		if held.IsReport(&m) {
			if err := x.effects.Settle(&m); err != nil {
				return err
			}
			continue
		}
		if m.Kind == functions.KindRead || m.Kind == functions.KindChange || isReadOnly(&m) || function.Step && m.Kind == functions.KindRequest {
			x.control = append(x.control, m)
			x.Scope.Worked = true
			continue
		}
		if x.Erased != nil && x.Erased(&m) {
			if err := x.dropErased(&m); err != nil {
				return err
			}
			continue
		}
		if x.Queue.ParkIfBlocked(&m) {
			if !retry {
				x.Queue.Reconsider(&m)
			}
			x.Scope.Worked = true
			continue
		}
		if refused := function.Rejects(&m); refused != "" {
			x.Scope.Worked = true
			if err := x.reject(&m, refused); err != nil {
				return err
			}
			continue
		}
		b := &x.batches[function.Module]
		if m.Kind == functions.KindRequest {
			done, err := x.effects.Deduplicate(b.Messages[:b.Len], &m)
			if err != nil {
				return err
			}
			if done || x.Shares.refuse(&m) {
				x.Scope.Worked = true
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

// isReadOnly reports whether m is a request for a read-only handler.
func isReadOnly(m *functions.Message) bool {
	return m.Kind == functions.KindRequest && functions.Ext(m.Ext, functions.TagReadOnly) != nil
}

// LetterOf returns the letter from which a redrive can restore m.
func (x *Executor) LetterOf(m *functions.Message, cause string) *output.Letter {
	return x.effects.LetterOf(m, cause)
}
