package weir

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Cancelled reports whether the run was asked to cancel. Cancellation does not interrupt function
// and service calls, so check it between them. After it has returned true outside a Shield, later
// steps are not cancelled, so that they can compensate.
func (wf *Workflow) Cancelled() bool {
	r := &wf.run
	if r.cancelled && r.compensation == 0 && r.shields == 0 && r.enter() {
		r.compensation = r.steps + 1
		r.write(&abi.Record{Kind: abi.RecordNotice})
	}
	return r.cancelled
}

// Shield calls fn, and postpones the run's cancellation and its end until fn has returned. Use it for
// a compensation that must finish. It does not hold off an interrupt or a kill.
func (wf *Workflow) Shield(fn func() error) error {
	wf.run.addShield(1)
	defer wf.run.addShield(-1)
	return fn()
}

func (r *workflowRun) addShield(n int) {
	if r.enter() {
		r.shields += n
		r.write(&abi.Record{Kind: abi.RecordShield, Status: uint16(min(r.shields, 1))})
	}
}

// compensating reports whether branches must continue although the body has returned. Later sleeps
// and waits do not count, because a loop that ignores errors would never end.
func (r *workflowRun) compensating() bool {
	return r.shields > 0 || r.compensation > 0 && len(r.branches) > 0 && slices.ContainsFunc(r.open, func(p *pending) bool {
		return len(p.waiters) > 0 && (p.step < r.compensation || p.kind < abi.RecordSleep)
	})
}
