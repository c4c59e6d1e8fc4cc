// Package effects stages and applies what an invocation does; see Applier.
package effects

import (
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/collections"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/heat"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// Task is the components of a task that invocations act on.
type Task struct {
	Scope     *scope.Scope
	State     *keyed.Store
	Broadcast *keyed.Broadcaster
	Queue     *queue.Queue
	Exchange  *exchange.Exchange
	Timers    *timers.Index
	Output    *output.Buffer
	Calls     *outbound.Dispatcher
	Account   *quota.Account
	Capture   *capture.Recorder
	Heat      *heat.Sampler
	Gauge     *quota.Gauge    // optional
	Meter     *monitor.Meter  // optional
	Tracer    *monitor.Tracer // optional
}

// Chains returns the task's rules for the results of windows.
func (t *Task) Chains() firings.Chains { return firings.Chains{Scope: t.Scope} }

// Applier carries out the effects of every kind of function, all or none for each invocation. It
// belongs to the task's goroutine, and one driver at a time uses it:
//
//	Begin ─▶ Stage each op ─┬─ all valid ─▶ Apply or ApplyGroup ─┬─▶ Commit
//	           ▲            └─ else ──────▶ Fail or Reject ──────┤
//	           └────────── Discard, for the next invocation ─────┘
//
// Staging changes nothing, so its error fails only the invocation. Applying cannot refuse a staged op,
// so its error is a failure of the state backend, and ends the attempt. An op goes to:
//
//	message                 Exchange, and so to the queue of the task that owns its key
//	egress record, reply    Output, which holds it until it may be released
//	timer, service call     Writes, as an entry in the sender's key group
//	held or stored reply    State
//
// Drivers add the function's own state to Writes, and Commit stores all of it in one backend call.
type Applier struct {
	Task
	Writes  []statestore.Entry
	Maps    collections.Buffer // a guest's changes to collections, on their way to Writes
	Unnamed map[string]string  // if set, the state keys of the timers without a token, by tags.Origin
	Fuel    int64              // mean fuel per message of the current call, for responses
	Writer  uint64             // if not 0, the runcode.Writer of the sender, which may be on earlier code

	staged  []Effect
	targets targetCache
	ext     []byte              // scratch for a sent message
	record  router.EgressRecord // scratch; a local variable would escape to the heap

	invocation   uint16          // see router.EgressRecord
	links        []byte          // backs the links of effects
	cause        []byte          // scratch for appendCause
	marked       []byte          // scratch for addMark
	lastRequest  uint64          // the last held.Link.Request; starts at a random number
	lateRedrives map[string]bool // see NoteLate

	ordinals   identity.Ordinals // of the effects since Begin
	identified []byte            // scratch for identify
	trail      []byte            // scratch for AppendTrail
}

// Effect is a validated op with its resolved target.
type Effect struct {
	abi.Op
	Link []byte      // extensions of package held for its message, or nil
	Mark window.Mark // the firing that its message passes on

	target  uint16       // of a message
	handler []byte       // of a message; nil for the default handler
	egress  *plan.Egress // of a record
}

// manyEffects is the capacity above which Commit frees the staged ops. A guest can return about
// 700,000.
const manyEffects = 16 * batch.MaxMessages

// New returns the Applier of a task. seed is random for each attempt.
func New(t Task, seed uint64) *Applier {
	a := &Applier{Task: t}
	a.lastRequest = 1e19 + seed%8e18 // stored in decimal; a fixed length lets simulated runs replay
	a.Maps = collections.New(t.Scope, t.State, seed, &a.Writes)
	t.State.AnswerCaller, t.State.Answers = a.answerCaller, t.Output
	return a
}

// Begin forgets the previous call's writes and ops.
func (a *Applier) Begin() {
	a.Writes, a.staged, a.targets = a.Writes[:0], a.staged[:0], targetCache{}
	a.Timers.Recycle()
	a.ordinals.Reset()
}

// Stage validates an op of a function, and appends it to Staged even if it is invalid.
func (a *Applier) Stage(caller *plan.Function, op *abi.Op, link []byte) error {
	e := scratch.Extend(&a.staged)
	e.Op, e.Link, e.Mark.Stage = *op, link, window.Unmarked
	return a.checkOp(caller, e)
}

// StageResult replaces the staged ops by those of a result's current group. With an error, it returns
// the position in the group of the message at fault.
func (a *Applier) StageResult(caller *plan.Function, r *abi.Result) (failed int, err error) {
	a.Discard()
	for r.Ops() > 0 {
		e := scratch.Extend(&a.staged)
		r.NextOp(&e.Op)
		e.Link, e.Mark.Stage = nil, window.Unmarked
		if err := a.checkOp(caller, e); err != nil {
			return e.Message, err
		}
	}
	return 0, nil
}

// Staged returns the staged ops in order. The result is valid until another is staged.
func (a *Applier) Staged() []Effect { return a.staged }

// Discard forgets the staged ops.
func (a *Applier) Discard() { a.staged = a.staged[:0] }

// Commit stores Writes as the outcome of a call, which a key's timeline shows.
func (a *Applier) Commit() error {
	if cap(a.staged) > manyEffects {
		a.staged = nil
	}
	if err := a.Capture.Current.States(a.Writes); err != nil {
		return err
	}
	return a.Flush(0)
}

// Flush stores and removes the Writes from index first on. It is for a driver's own entries.
func (a *Applier) Flush(first int) error {
	a.Scope.Changed()
	err := a.State.Write(a.Writes[first:])
	a.Writes = a.Writes[:first]
	return err
}

// Shrink frees the buffers.
func (a *Applier) Shrink() {
	a.Writes, a.staged, a.ext, a.links = nil, nil, nil, nil
	a.Maps.Shrink()
}
