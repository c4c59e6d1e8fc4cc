package executor

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/sdk/window"
)

// Windows returns the task's window driver, which it creates on first use.
func (x *Executor) Windows() *windows.Driver {
	if x.windows == nil {
		x.windows = windows.New(windows.Config{
			Evidence: evidenceOf(x),
			Executor: windowHost{x}, Scope: x.scope, State: x.state, Queue: x.queue, Timers: x.timers,
			Output: x.output, Writes: &x.applier.writes, MaxCallBytes: maxCallBytes,
		})
	}
	return x.windows
}

// windowHost implements windows.Executor.
type windowHost struct{ *Executor }

func (x windowHost) RunBatch(module int) error     { return x.callBatch(module) }
func (x windowHost) RunMerge(module int) error     { return x.call(module, &x.batches[module]) }
func (x windowHost) HasEffects() bool              { return len(x.applier.effects) > 0 || x.maps.NeedsCommit() }
func (x windowHost) Deliver(m functions.Message)   { x.applier.deliver(&m) }
func (x windowHost) NoteLate(m *functions.Message) { x.applier.noteLate(m) }

func (x windowHost) HasSends() bool {
	return slices.ContainsFunc(x.applier.effects, func(e effect) bool { return window.Sends(&e.Op) })
}

func (x windowHost) KeepLate(m *functions.Message, cause string) bool {
	return x.output.KeepLate(x.letterOf(m, cause))
}

func (x windowHost) Answer(m *functions.Message, a router.Answer) error {
	return x.applier.answer(m, a)
}

func (x windowHost) DeadLetter(m *functions.Message, cause string) error {
	return x.failAttempt(m, cause, true)
}

func (x windowHost) Random() uint64 {
	x.sequence++
	return x.seed()
}

// evidenceOf returns the task's evidence about chained windows, which it creates on first use.
func evidenceOf(x *Executor) *windows.Evidence {
	if x.evidence == nil {
		x.evidence = windows.NewEvidence()
	}
	return x.evidence
}

// inheritFiring passes the functions.TagFiring of m on to a message or service call that m causes.
// op.link is valid until the next call.
func (a *applier) inheritFiring(m *functions.Message, op *effect) {
	if len(m.Ext) > 0 && window.Sends(&op.Op) {
		a.inherited = windows.AppendOrigin(append(a.inherited[:0], op.link...), m, &op.Op, op.target, a.wroteState)
		op.link = a.inherited
	}
}
