package weir

import (
	"errors"
	"runtime"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/coroutine"
)

var (
	errGoroutine    = errors.New("a workflow must not use goroutines, because a replay cannot repeat their order; use weir.Go")
	errNotContinued = errors.New("the workflow called ContinueAsNew, but did not return its error")
)

// workflowRun turns the events of a run into commands.
//
// The body and each Go branch are coroutines. An event completes at most one step, and the branches
// that wait for it then run until all are blocked. That is one turn. The host keeps the journal and
// compares replayed commands with it, so a replay differs from the first execution only in logging.
//
// The stored journals of live runs depend on the order and the bytes of the commands.
type workflowRun struct {
	cacheEntry
	cache *runCache
	start payload
	seed  [32]byte
	now   int64

	branches []*branch
	ready    []*branch
	running  *branch
	open     []*pending // ordered by step
	raced    []*pending // contenders of this turn's races

	unseen       []*pending // signals that have arrived and branches that have failed, until they are awaited
	ending       []byte     // the last command, after the body has returned
	shields      int
	compensation uint32 // the first step after the cancellation failed a step, or 0
	noticed      bool   // some branch has learned of the cancellation
	sparing      bool   // this turn's branch has checked for it

	unread       []unreadSignal
	unusedSignal string // the name of this turn's signal, until the turn makes a step

	steps, completions           uint32
	cancelled, continuing, ended bool
	muted, evicted               bool
	fault                        error       // fails the turn
	foreign                      atomic.Bool // another goroutine has used the run

	edition abi.Edition // see pinEdition
}

type branch struct {
	routine *coroutine.Routine
	future  *pending // nil for the body
	blocked bool
	shields int // including those of the branch that started it
}

// enter reports whether the caller may make or await a step. In the deferred functions of an
// evicted run it does not return, so they have no effects.
func (r *workflowRun) enter() bool {
	if r.running == nil || !r.running.routine.IsCaller() {
		r.foreign.Store(true)
		return false
	}
	if r.evicted {
		runtime.Goexit()
	}
	return true
}

// misuse fails the turn, even if the body recovers from the panic.
func (r *workflowRun) misuse(text string) {
	r.fault = errors.New(text)
	panic(text)
}

func (r *workflowRun) write(command *abi.Record) { r.cache.reply = command.Append(r.cache.reply) }

func (r *workflowRun) step(command *abi.Record) {
	r.steps, r.unusedSignal = r.steps+1, ""
	command.Step = r.steps
	r.write(command)
}

// begin makes a step whose result completes p.
func (r *workflowRun) begin(p *pending, command *abi.Record) {
	command.Kind = p.kind
	r.step(command)
	p.step, p.spared, r.open = r.steps, r.sparing, append(r.open, p)
}

// arm makes the step of a timer or signal.
func (r *workflowRun) arm(p *pending) {
	p.reused, p.dropped, p.parked = p.dropped, false, false
	switch {
	case p.kind == abi.RecordWait:
		r.begin(p, &abi.Record{Name: bytesOf(p.name)})
	case p.reused && p.at <= r.now:
		r.complete(p, p.at)
	default:
		r.begin(p, &abi.Record{Time: p.at - r.now})
	}
}

// take removes and returns an open step, or returns nil.
func (r *workflowRun) take(step uint32) *pending {
	i := sort.Search(len(r.open), func(i int) bool { return r.open[i].step >= step })
	if i == len(r.open) || r.open[i].step != step {
		return nil
	}
	p := r.open[i]
	r.open = slices.Delete(r.open, i, i+1)
	return p
}

// await suspends the running branch until one of all is complete, and returns the earliest.
func (r *workflowRun) await(all ...*pending) *pending {
	r.unread = slices.DeleteFunc(r.unread, func(u unreadSignal) bool { return u.wait == nil && slices.Contains(all, u.branch) })
	for _, p := range all {
		if p.dropped {
			r.arm(p)
		}
	}
	if p := earliest(all); p != nil {
		r.forget(p)
		return p
	}
	b := r.running
	for _, p := range all {
		p.waiters = append(p.waiters, b)
	}
	b.blocked = true
	b.routine.Suspend()
	for _, p := range all {
		if i := slices.Index(p.waiters, b); i >= 0 {
			p.waiters = slices.Delete(p.waiters, i, i+1)
		}
	}
	first := earliest(all)
	r.forget(first)
	return first
}

// forget removes p from unseen, and reports whether it was there.
func (r *workflowRun) forget(p *pending) bool {
	i := slices.Index(r.unseen, p)
	if i >= 0 {
		r.unseen = slices.Delete(r.unseen, i, i+1)
	}
	return i >= 0
}

func earliest(all []*pending) (first *pending) {
	for _, p := range all {
		if p.before(first) {
			first = p
		}
	}
	return first
}

func (r *workflowRun) complete(p *pending, at int64) {
	r.completions++
	p.order, p.at = r.completions, at
	for _, b := range p.waiters {
		if b.blocked {
			b.blocked, r.ready = false, append(r.ready, b)
		}
	}
	p.waiters = nil
}

// fork runs body as a new branch until it first waits, like a call of an async function.
func (r *workflowRun) fork(future *pending, body func()) {
	b := &branch{future: future, routine: r.cache.routines.New(func() {
		defer func() {
			if cause := recover(); cause != nil {
				r.fault = &terminalError{abi.CodePanic, panicText(cause)}
			}
		}()
		body()
	})}
	if r.running != nil {
		b.shields = r.running.shields
	}
	r.branches = append(r.branches, b)
	r.resume(b)
}

func (r *workflowRun) resume(b *branch) {
	parent := r.running
	r.running = b
	if b.routine.Resume() {
		i := slices.Index(r.branches, b)
		r.branches = slices.Delete(r.branches, i, i+1)
	}
	r.running = parent
}

// turn handles one event. body is needed only for the first.
func (r *workflowRun) turn(event *abi.Record, wf *Workflow, body workflowBody) error {
	r.now, r.muted = max(r.now, event.Time), event.Flags&abi.FlagReplayed != 0
	r.sparing = false
	if event.Kind == abi.RecordStart {
		wf.pinEdition(event)
	}
	r.cache.call.edition = r.edition
	switch event.Kind {
	case abi.RecordStart:
		r.start = copyPayload(event)
		copy(r.seed[:], event.Key)
		r.fork(nil, func() { r.finish(body(wf)) })
	case abi.RecordCancel:
		r.cancelled = true
	case abi.RecordResult:
		r.deliver(event)
	}
	for i := 0; i < len(r.ready) && !r.ended && r.fault == nil; i++ {
		r.resume(r.ready[i])
	}
	r.ready, r.unusedSignal = r.ready[:0], ""
	if r.foreign.Load() {
		return errGoroutine
	}
	if !r.ended {
		r.dropLosers()
		r.unpark()
		r.ended = r.ending != nil && !r.compensating()
	}
	if r.checkUnread(); r.ended && r.fault == nil {
		r.end()
	}
	r.write(&abi.Record{Kind: abi.RecordYield})
	return r.fault
}

func (r *workflowRun) deliver(result *abi.Record) {
	p := r.take(result.Step)
	if p == nil || result.Flags&abi.FlagFailed == 0 && r.park(p) {
		return
	}
	p.result, p.status, r.sparing = copyPayload(result), result.Status, p.spared
	if result.Flags&abi.FlagFailed != 0 {
		p.err = &CallError{p.name, int(result.Status), string(result.Aux), result.Flags&abi.FlagCancelled != 0}
	} else if p.kind == abi.RecordWait {
		r.unusedSignal, r.unseen = p.name, append(r.unseen, p)
	}
	if r.cancelled && r.compensation == 0 && result.Flags&abi.FlagCancelled != 0 {
		r.compensation, r.noticed = r.steps+1, true
	}
	r.complete(p, r.now)
}

// dropLosers closes the waits and timers that lost a race and that no branch awaits. Otherwise a
// wait would take the next signal, and a loop would accumulate timers. A timer that was reused is
// probably a loop's deadline, and stays.
func (r *workflowRun) dropLosers() {
	for _, p := range r.raced {
		droppable := p.kind == abi.RecordWait || p.kind == abi.RecordSleep && !p.reused
		if droppable && len(p.waiters) == 0 && r.take(p.step) != nil {
			p.dropped = true
			r.write(&abi.Record{Kind: abi.RecordDrop, Step: p.step})
		} else if p.kind == abi.RecordWait && r.forget(p) {
			r.putBack(p)
		}
	}
	r.raced = r.raced[:0]
}

// putBack returns a signal that no code has seen to the host.
func (r *workflowRun) putBack(p *pending) {
	p.dropped, p.order, p.result = true, 0, payload{}
	r.write(&abi.Record{Kind: abi.RecordDrop, Step: p.step, Name: bytesOf(p.name)})
}

// end writes the last commands, and reports what the run leaves behind.
func (r *workflowRun) end() {
	for _, p := range r.unseen {
		if p.kind == abi.RecordWait {
			r.putBack(p)
		} else {
			r.warn("a weir.Go branch failed, and nothing awaited it: " + p.err.Error())
		}
	}
	if r.noticed && len(r.branches) > 0 {
		r.warn("the cancelled run ended while a branch was waiting; if that branch compensates, use wf.Shield")
	}
	r.cache.reply = append(r.cache.reply, r.ending...)
}

func (r *workflowRun) warn(text string) {
	if !r.muted {
		r.cache.call.log(abi.LogWarn, text)
	}
}

// finish sets the run's ending to what its body returned, or fails the turn.
func (r *workflowRun) finish(value any, err error) {
	r.ended = r.shields == 0 && !r.noticed
	command := abi.Record{Kind: abi.RecordReturn}
	if next, ok := errors.AsType[*continuation](err); ok {
		command.Kind = abi.RecordContinue
		command.Value, _ = encodeValue(r.cache.call, next.input)
	} else if err != nil {
		if command = r.failure(err); command.Status == 0 && r.fault == nil {
			r.fault = err
		}
	} else if r.continuing {
		r.fault = errNotContinued
	} else if command.Value, ok = encodeValue(r.cache.call, value); ok {
		command.Ext = bytesOf(jsonContentType)
	} else if _, ok := value.(string); ok {
		command.Ext = bytesOf(textContentType)
	}
	r.ending = command.Append(nil)
}

// failure returns the command for an error. Its status is 0 if the error does not end the run.
func (r *workflowRun) failure(err error) abi.Record {
	text := err.Error()
	command := abi.Record{Kind: abi.RecordFail, Aux: bytesOf(text[:min(len(text), maxFailureText)])}
	if errors.Is(err, ErrCancelled) {
		command.Status, command.Flags = abi.StatusCancelled, abi.FlagCancelled
	} else if status := abi.TerminalStatus(failureCode(err)); status != 0 {
		command.Status = uint16(status)
	} else if step, ok := errors.AsType[*CallError](err); ok {
		if command.Status = 500; step.Status >= 400 && step.Status <= 599 {
			command.Status = uint16(step.Status)
		}
	}
	return command
}

// evict ends the run's goroutines, one after the other.
func (r *workflowRun) evict() {
	r.evicted, r.muted = true, true
	for _, r.running = range r.branches {
		r.running.routine.Kill()
	}
	r.running, r.branches = nil, nil
}
