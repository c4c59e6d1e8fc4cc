package effects

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/sdk/window"
)

// Screen applies the rules of window.Mark to the staged ops of m, which is the nth message of its
// group. It reports whether the caller must discard the state writes of m.
func (a *Applier) Screen(m *functions.Message, n int, mark window.Mark, wrote bool) (discards bool, err error) {
	chains, in := a.Chains(), window.Invocation{Function: m.Target, Wrote: wrote}
	byMessage := func(e Effect, n int) int { return e.Message - n }
	from, _ := slices.BinarySearchFunc(a.staged, n, byMessage)
	to, _ := slices.BinarySearchFunc(a.staged, n+1, byMessage)
	for i := from; i < to; i++ {
		in.Routes |= 1 << a.routeOf(&a.staged[i])
	}
	v, err := chains.Decide(m, mark, in)
	if err != nil {
		return false, err
	}
	a.deliverIfAny(chains.Account(m, v))
	var dropped *functions.Message
	kept := from
	for i := from; i < to; i++ {
		e, keep := a.staged[i], false
		route := a.routeOf(&e)
		if route == window.ToWindow {
			chains.Feed(v.Mark, m.Target, e.target)
			a.deliverIfAny(chains.Lost(m, v.Mark, e.target))
		}
		if e.Mark, keep = v.Follow(&e.Op, route, m.Target); keep {
			a.staged[kept] = e
			kept++
		} else if dropped == nil {
			dropped = chains.Dropped(m, v.Mark, route, e.target, e.Value)
		}
	}
	a.deliverIfAny(dropped)
	a.staged = slices.Delete(a.staged, kept, to)
	return v.Discards, nil
}

func (a *Applier) deliverIfAny(m *functions.Message) {
	if m != nil {
		a.Deliver(m)
	}
}

func (a *Applier) routeOf(e *Effect) window.Route {
	route := window.RouteOf(&e.Op, window.ToFunction)
	if route != window.ToFunction {
		return route
	}
	switch f := &a.Scope.Plan.Functions[e.target]; {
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
func (a *Applier) addMark(op *Effect) {
	if op.Mark.Stage != window.Unmarked {
		a.marked = firings.AppendMark(append(a.marked[:0], op.Link...), op.Mark)
		op.Link = a.marked
	}
}
