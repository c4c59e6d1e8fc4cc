package executor

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// Windows returns the task's window driver, which it creates on first use.
func (x *Executor) Windows() *windows.Driver {
	if x.windows == nil {
		x.windows = windows.New(windows.Config{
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

func (x windowHost) RunPass(module int) error {
	log := x.runner.log
	log.muted = true
	defer func() { log.muted = false }()
	return x.callBatch(module)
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

// screenGroup applies the rules of window.Mark to a staged group, whose writes start at index first.
// It reports whether it has discarded the group's changes of state.
func (x *Executor) screenGroup(b *invocation, group, first int) (discarded bool, err error) {
	a, g := &x.applier, &b.Groups[group]
	at := g.First
	for n := range b.result.Done() {
		m := &b.Messages[at]
		at = b.Next[at]
		mark := firings.Chains{Scope: x.scope}.Inherited(m)
		if mark.Stage == window.Unmarked {
			continue
		}
		wrote := mark.Stage.Alone() && (x.maps.Commits(group) || x.changesState(a.writes[first:]))
		discards, err := a.screen(m, n, mark, wrote)
		if err != nil {
			return false, err
		}
		if discards { // only if the group has no other message
			a.writes, discarded = a.writes[:first], true
		}
	}
	return discarded, nil
}

// changesState reports whether any write differs from the stored value. If the backend fails, the
// answer is yes, which cannot cause a wrong result.
func (x *Executor) changesState(writes []statestore.Entry) bool {
	for _, w := range writes {
		stored := []statestore.Entry{{Group: w.Group, State: w.State, Hash: w.Hash, Key: w.Key}}
		if x.state.Read(x.scope.Now, stored) != nil || stored[0].Present != w.Present || w.Present && !bytes.Equal(stored[0].Value, w.Value) {
			return true
		}
	}
	return false
}

// screen marks or removes the staged ops of m, which is the nth message of its group.
func (a *applier) screen(m *functions.Message, n int, mark window.Mark, wrote bool) (discards bool, err error) {
	chains, in := firings.Chains{Scope: a.scope}, window.Invocation{Function: m.Target, Wrote: wrote}
	byMessage := func(e effect, n int) int { return e.Message - n }
	from, _ := slices.BinarySearchFunc(a.effects, n, byMessage)
	to, _ := slices.BinarySearchFunc(a.effects, n+1, byMessage)
	for i := from; i < to; i++ {
		in.Routes |= 1 << a.routeOf(&a.effects[i])
	}
	v, err := chains.Decide(m, mark, in)
	if err != nil {
		return false, err
	}
	a.deliverIfAny(chains.Account(m, v))
	var dropped *functions.Message
	kept := from
	for i := from; i < to; i++ {
		e, keep := a.effects[i], false
		route := a.routeOf(&e)
		if route == window.ToWindow {
			chains.Feed(v.Mark, m.Target, e.target)
			a.deliverIfAny(chains.Lost(m, v.Mark, e.target))
		}
		if e.mark, keep = v.Follow(&e.Op, route, m.Target); keep {
			a.effects[kept] = e
			kept++
		} else if dropped == nil {
			dropped = chains.Dropped(m, v.Mark, route, e.target, e.Value)
		}
	}
	a.deliverIfAny(dropped)
	a.effects = slices.Delete(a.effects, kept, to)
	return v.Discards, nil
}

func (a *applier) deliverIfAny(m *functions.Message) {
	if m != nil {
		a.deliver(m)
	}
}

func (a *applier) routeOf(e *effect) window.Route {
	route := window.RouteOf(&e.Op, window.ToFunction)
	if route != window.ToFunction {
		return route
	}
	switch f := &a.scope.Plan.Functions[e.target]; {
	case f.Windows != nil && e.handler == nil:
		return window.ToWindow
	case f.Workflow != nil:
		return window.ToWorkflow
	case f.Remote():
		return window.ToService
	}
	return route
}

// addMark adds the mark of an op to its link, which is then valid until the next call.
func (a *applier) addMark(op *effect) {
	if op.mark.Stage != window.Unmarked {
		a.marked = firings.AppendMark(append(a.marked[:0], op.link...), op.mark)
		op.link = a.marked
	}
}
