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

var errGoroutine = errors.New("a workflow must not use goroutines, because a replay cannot repeat their order; use weir.Go")

// workflowRun turns the events of a run into commands.
//
// The body and each Go branch are coroutines. An event completes at most one step, and the branches
// that wait for it then run until all are blocked. That is one turn. The host keeps the journal and
// compares replayed commands with it, so a replay differs from the first execution only in logging.
//
// The stored journals of live runs depend on the order and the bytes of the commands.
type workflowRun struct {
	cacheEntry
	cache   *runCache
	start   payload
	source  countedSource
	now     int64
	arrival int64 // of this turn's event

	branches []*branch
	ready    []*branch
	running  *branch
	open     []*pending // ordered by step
	raced    []*pending // contenders of this turn's races

	unseen       []*pending // signals that have arrived and branches that have failed, until they are awaited
	unread       []unreadSignal
	unusedSignal *pending    // this turn's signal, until the turn makes a step
	ending       *abi.Record // the last command, after the body has returned
	shields      int
	reads        []byte // this turn's records of kind abi.RecordRead

	steps, completions uint32
	continuing, ended  bool
	muted, evicted     bool
	fault              error       // fails the turn
	foreign            atomic.Bool // another goroutine has used the run
	edition            abi.Edition // see pinEdition
	ordered            bool        // see abi.FlagOrdered
	echoes             bool        // see abi.FlagEcho

	// Edition 1.
	compensation uint32 // the first step after the cancellation failed a step, or 0
	cancelled    bool
	noticed      bool // some branch has learned of the cancellation
	sparing      bool // this turn's branch has checked for it

	// Edition 2.
	stopped        bool // the run was cancelled, or its body has failed
	lostOutput     bool // a send or emit was refused
	registered     bool // this turn has registered a handler
	refusals       int
	handling       int // the handlers that are running
	conditions     []*condition
	compensations  []func() error
	nextInput      func() any // see Workflow.ContinueAsNew
	closedHandlers []pending  // the registrations that the ending has dropped
	queries        map[string]func(*Sender) abi.Record
	failedFetches  map[uint64]uint32 // edition 2: the first step, by fetchDigest
	backoff        backoff
}

type branch struct {
	routine *coroutine.Routine
	future  *pending // only for a branch of Go
	blocked bool
	shields int     // including those of the branch that started it
	sender  *Sender // of the handler that it belongs to, or nil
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

func (r *workflowRun) enterEdition2(api string) bool {
	entered := r.enter()
	if entered && !r.edition.ScopesCancellation() {
		r.misuse(api + " needs a run of edition 2; call weir.Edition(2) in an init function")
	}
	return entered
}

// misuse fails the turn, even if the body recovers from the panic.
func (r *workflowRun) misuse(text string) {
	r.fault = errors.New(text)
	panic(text)
}

func (r *workflowRun) write(command *abi.Record) { r.cache.reply = command.Append(r.cache.reply) }

func (r *workflowRun) number(command *abi.Record) {
	r.steps, r.unusedSignal = r.steps+1, nil
	command.Step = r.steps
	r.write(command)
}

// issue makes a step, and returns false if it is refused.
func (r *workflowRun) issue(command *abi.Record, shielded bool) bool {
	if shielded {
		command.Flags |= abi.FlagShielded
	} else if r.stopped {
		r.refuse(command)
		return false
	}
	r.number(command)
	return true
}

// step makes a step without a result.
func (r *workflowRun) step(command *abi.Record) {
	if !r.issue(command, r.inShield()) {
		r.lostOutput = true
	}
}

// begin makes a step whose result completes p.
func (r *workflowRun) begin(p *pending, command *abi.Record) {
	command.Kind = p.kind
	if p.maker == nil {
		p.maker, p.shielded = r.running, r.inShield()
	}
	if r.issue(command, p.shielded) {
		p.step, p.spared, r.open = r.steps, r.sparing, append(r.open, p)
	} else if r.refusals <= maxRefusals {
		r.cancelStep(p)
	}
}

// arm makes the step of a timer or signal.
func (r *workflowRun) arm(p *pending) {
	p.reused, p.dropped, p.parked = p.dropped, false, false
	switch {
	case p.kind == abi.RecordWait:
		r.begin(p, &abi.Record{Name: bytesOf(p.name)})
	case p.reused && p.at <= r.now:
		r.complete(p, p.at*1000)
	default:
		r.begin(p, &abi.Record{Time: p.at - r.now})
	}
}

// rearm makes new steps for those that were dropped.
func (r *workflowRun) rearm(all []*pending) {
	for _, p := range all {
		if p.dropped {
			r.arm(p)
		}
	}
}

// find returns the position of an open step, or -1.
func (r *workflowRun) find(step uint32) int {
	i := sort.Search(len(r.open), func(i int) bool { return r.open[i].step >= step })
	if i == len(r.open) || r.open[i].step != step {
		return -1
	}
	return i
}

// drop closes a step, and reports whether it was open.
func (r *workflowRun) drop(p *pending, flags uint8) bool {
	i := r.find(p.step)
	if i >= 0 {
		r.open = slices.Delete(r.open, i, i+1)
		r.write(&abi.Record{Kind: abi.RecordDrop, Flags: flags, Step: p.step})
	}
	return i >= 0
}

func (r *workflowRun) dropAll(match func(*pending) bool) {
	for i := 0; i < len(r.open); {
		if !match(r.open[i]) || !r.drop(r.open[i], 0) {
			i++
		}
	}
}

// await suspends the running branch until one of all is complete, and returns the earliest.
func (r *workflowRun) await(all ...*pending) *pending {
	r.unread = slices.DeleteFunc(r.unread, func(u unreadSignal) bool { return !u.partial && slices.Contains(all, u.branch) })
	r.rearm(all)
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
		defer bindGoroutine(r)()
		body()
	})}
	if r.running != nil {
		b.shields, b.sender = r.running.shields, r.running.sender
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
	r.running, r.backoff = parent, backoff{}
}

// turn handles one event. body is needed only for the first.
func (r *workflowRun) turn(event *abi.Record, wf *Workflow, body workflowBody) error {
	r.now, r.arrival, r.muted = max(r.now, event.Time), event.Arrival(), event.Flags&abi.FlagReplayed != 0 || r.id.reader
	r.sparing, r.registered, r.source.draws = false, false, 0
	if event.Kind == abi.RecordStart {
		wf.pinEdition(event)
	}
	r.cache.call.edition = r.edition
	scoped, written := r.edition.ScopesCancellation(), len(r.cache.reply)
	switch event.Kind {
	case abi.RecordStart:
		r.start, r.ordered = copyPayload(event), event.Flags&abi.FlagOrdered != 0
		r.echoes = event.Flags&abi.FlagEcho != 0
		copy(r.source.seed[:], event.Key)
		r.fork(nil, func() { r.finish(body(wf)) })
	case abi.RecordCancel:
		r.cancelled, r.stopped = !scoped, scoped
	case abi.RecordResult:
		r.deliver(event)
	}
	r.runReady()
	for scoped && r.fault == nil && (r.meetCondition() || r.stopped && r.cancelNext() || r.advanceEnding()) {
		r.runReady()
	}
	if r.foreign.Load() {
		return errGoroutine
	}
	if !r.ended && !scoped {
		r.unpark()
		r.ended = r.ending != nil && !r.compensating()
	}
	if r.unusedSignal != nil {
		r.unusedSignal.inert, r.unusedSignal = len(r.cache.reply) == written, nil
	}
	r.checkUnread()
	if r.ended && r.fault == nil {
		r.end()
	}
	r.cache.reply, r.reads = append(r.cache.reply, r.reads...), nil
	r.write(&abi.Record{Kind: abi.RecordYield, Step: r.source.draws})
	return r.fault
}

// runReady runs the branches until all are blocked.
func (r *workflowRun) runReady() {
	for i := 0; i < len(r.ready) && !r.ended && r.fault == nil; i++ {
		r.resume(r.ready[i])
	}
	r.ready = r.ready[:0]
	if !r.ended {
		r.dropLosers()
	}
}

func (r *workflowRun) deliver(result *abi.Record) {
	i := r.find(result.Step)
	if i < 0 {
		return
	}
	p := r.open[i]
	if p.handler != nil {
		r.handle(p, result)
		return
	}
	r.open = slices.Delete(r.open, i, i+1)
	if result.Flags&abi.FlagFailed == 0 && r.park(p) {
		return
	}
	if p.reads { // most of a part is soon garbage, and long streams must not evict each other
		r.payloadBytes -= len(result.Value)
	}
	p.result, p.status, r.sparing = copyPayload(result), result.Status, p.spared
	if result.Flags&abi.FlagFailed != 0 {
		failure := &CallError{Target: p.name, Status: int(result.Status), Message: string(result.Aux), cancelled: result.Flags&abi.FlagCancelled != 0}
		failure.unknown = abi.PseudoHeader(result.Ext, abi.HeaderUnknown) != nil
		if p.kind == abi.RecordRequest && p.status != 0 {
			failure.response = &p.result
		}
		p.err = failure
	} else if p.kind == abi.RecordWait {
		r.unusedSignal, r.unseen = p, append(r.unseen, p)
	}
	if r.cancelled && r.compensation == 0 && result.Flags&abi.FlagCancelled != 0 {
		r.compensation, r.noticed = r.steps+1, true
	}
	r.complete(p, r.arrival)
}

func (r *workflowRun) warn(text string) {
	if !r.muted {
		r.cache.call.log(abi.LogWarn, text)
	}
}

// evict ends the run's goroutines, one after the other.
func (r *workflowRun) evict() {
	r.evicted, r.muted = true, true
	for _, r.running = range r.branches {
		r.running.routine.Kill()
	}
	r.running, r.branches = nil, nil
}
