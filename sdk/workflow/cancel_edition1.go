package workflow

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// In edition 1, a cancellation is delivered once, to all open sleeps, waits and children, and later
// steps work normally. It is pending while a call is in flight: a branch that is in a call would miss it, and
// a second delivery could hit a compensation. Meanwhile, no sleep or wait completes.
//
// A branch that checks for the cancellation takes it only for itself. The host does not know
// branches, so it spares the rest of that turn's steps, and the steps that their results lead to.

// maxPostponements limits the turns that start new steps while a cancellation waits for calls.
// Otherwise a branch that polls would postpone it forever.
const maxPostponements = 8

// cancelDue reports whether a cancellation is pending, and no shield postpones it.
func (r *Run) cancelDue() bool { return r.cancelling && (!r.shielded || r.interrupting) }

// cancels reports whether a cancellation is due for a step.
func (r *Run) cancels(p *Pending) bool { return r.cancelDue() && (!p.spared || r.interrupting) }

// awaitsCall reports whether a step is a call whose result the cancellation waits for.
func (r *Run) awaitsCall(p *Pending) bool {
	return p.Kind < abi.RecordSleep && !p.Child && !p.spared && !r.interrupting
}

// decided reports whether a step has a result that a cancellation cannot replace.
func (p *Pending) decided() bool { return p.aborted || p.resolved && p.Kind < abi.RecordSleep }

// offerCancel delivers a pending cancellation if the run only waits.
func (m *Machine) offerCancel() {
	r := &m.Run
	if !r.cancelDue() {
		return
	}
	busy := func(p Pending) bool { return p.decided() || r.awaitsCall(&p) }
	if !slices.ContainsFunc(r.Open, busy) {
		m.deliverCancel(false)
	} else if r.postponed >= maxPostponements && !r.interrupting {
		m.cancelSteps(true)
	}
}

// deliverCancel cancels the open steps. Children may still succeed, so unless the run has noticed the
// cancellation, it goes only to them and stays pending.
func (m *Machine) deliverCancel(noticed bool) {
	r := &m.Run
	if !r.cancelDue() {
		return
	}
	waits := noticed || !slices.ContainsFunc(r.Open, func(p Pending) bool { return p.Child && !p.spared })
	if m.cancelSteps(waits) || noticed {
		r.cancelling, r.interrupting = false, false
	}
}

// cancelSteps cancels the children, and optionally the sleeps and waits. It reports whether a step
// has failed.
func (m *Machine) cancelSteps(waits bool) (failed bool) {
	r := &m.Run
	for i := range r.Open {
		p := &r.Open[i]
		if !r.cancels(p) || p.decided() {
			continue
		}
		if m.cancelChild(p); waits && p.Kind >= abi.RecordSleep || r.interrupting {
			m.abort(p, cancelledText)
			failed = true
		}
	}
	return failed
}

// withholds reports whether a step's result must wait for the pending cancellation. A cancelled
// child's failure waits for its siblings and for calls, so that the run knows what to compensate.
func (r *Run) withholds(step uint32) bool {
	if !r.cancelDue() {
		return false
	}
	i, open := r.find(step)
	if !open || !r.cancels(&r.Open[i]) {
		return false
	}
	if r.Open[i].Kind >= abi.RecordSleep {
		return !r.Open[i].aborted
	}
	return r.Open[i].aborted && !r.interrupting && slices.ContainsFunc(r.Open, func(p Pending) bool {
		return p.forwarded && !p.aborted || r.awaitsCall(&p) && r.postponed < maxPostponements
	})
}
