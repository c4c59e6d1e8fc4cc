package workflow

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// A cancellation is delivered once, to all open sleeps, waits and children together, and later steps
// work normally. It is pending while a call is in flight: a branch that is in a call would miss it, and
// a second delivery could hit a compensation. Meanwhile, a sleep or wait fails instead of completing.

const cancelledText = "the run was cancelled"

// maxPostponements limits the turns that start new steps while a cancellation waits for calls.
// Otherwise a branch that polls would postpone it forever.
const maxPostponements = 8

func cancellation(step uint32, text string) abi.Record {
	return abi.Record{Kind: abi.RecordResult, Flags: abi.FlagFailed | abi.FlagCancelled, Status: abi.StatusCancelled, Step: step, Aux: []byte(text)}
}

// cancelDue reports whether a cancellation is pending, and no shield postpones it.
func (r *Run) cancelDue() bool { return r.cancelling && (!r.shielded || r.interrupting) }

// offerCancel delivers a pending cancellation if the run only waits.
func (m *Machine) offerCancel() {
	r := &m.Run
	if !r.cancelDue() {
		return
	}
	busy := func(p Pending) bool { return p.resolved || p.Kind < abi.RecordSleep && !p.Child && !r.interrupting }
	if !slices.ContainsFunc(r.Open, busy) {
		m.deliverCancel(false)
	}
	if !r.cancelling {
		return
	}
	for i := range r.Open {
		p := &r.Open[i]
		overdue := p.Kind >= abi.RecordSleep && r.postponed >= maxPostponements
		if overdue || p.Kind == abi.RecordWait && slices.ContainsFunc(r.Inbox, func(q Queued) bool { return bytes.Equal(q.Signal, p.Name) }) {
			m.stopTimer(p)
			m.Resolve(r.ID, cancellation(p.Step, cancelledText))
		}
	}
}

// deliverCancel cancels the open steps. Children may still succeed, so unless the run has noticed the
// cancellation, it goes only to them and stays pending.
func (m *Machine) deliverCancel(noticed bool) {
	r := &m.Run
	if !r.cancelDue() {
		return
	}
	waits := noticed || !slices.ContainsFunc(r.Open, func(p Pending) bool { return p.Child })
	for i := range r.Open {
		p := &r.Open[i]
		if m.cancelChild(p); !p.resolved && (waits && p.Kind >= abi.RecordSleep || r.interrupting) {
			m.stopTimer(p)
			m.Resolve(r.ID, cancellation(p.Step, cancelledText))
			noticed = true
		}
	}
	if noticed {
		r.cancelling, r.interrupting = false, false
	}
}

// withholds reports whether a cancelled child's failure must wait for its siblings, so that the run
// knows which of them succeeded before it compensates.
func (r *Run) withholds(step uint32) bool {
	if !r.cancelDue() || r.interrupting {
		return false
	}
	i, open := r.find(step)
	return open && r.Open[i].aborted && slices.ContainsFunc(r.Open, func(p Pending) bool { return p.forwarded && !p.aborted })
}

func (m *Machine) cancelChild(p *Pending) {
	if p.Child && !p.forwarded && !p.resolved {
		p.forwarded = true
		m.Host.CancelChild(m.Run.ID, p)
	}
}
