package weir

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Cancelled reports whether the run was asked to cancel. Cancellation does not interrupt function
// and service calls, so check it between them. After it has returned true outside a Shield, the calling
// branch's later steps are not cancelled, so that they can compensate. Other branches' steps are.
func (wf *Workflow) Cancelled() bool {
	wf.run.notice()
	return wf.run.cancelled
}

// notice spares the running branch from a cancellation that it has learned of.
func (r *workflowRun) notice() {
	if r.cancelled && !r.sparing && r.enter() && (r.shields == 0 || r.running.shields == 0) {
		r.sparing, r.noticed = true, true
		r.write(&abi.Record{Kind: abi.RecordNotice})
	}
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
		r.running.shields += n
		r.write(&abi.Record{Kind: abi.RecordShield, Status: uint16(min(r.shields, 1))})
	}
}

// compensating reports whether branches must continue although the body has returned. Later sleeps
// and waits do not count, because a loop that ignores errors would never end.
func (r *workflowRun) compensating() bool {
	return r.shields > 0 || r.noticed && len(r.branches) > 0 && slices.ContainsFunc(r.open, func(p *pending) bool {
		return len(p.waiters) > 0 && (p.kind < abi.RecordSleep || !p.spared && (r.compensation == 0 || p.step < r.compensation))
	})
}

func (p *pending) shielded() bool {
	return slices.ContainsFunc(p.waiters, func(b *branch) bool { return b.shields > 0 })
}

// outsideShield reports whether a shield postpones a cancellation, and waits for steps other than p.
func (r *workflowRun) outsideShield(p *pending) bool {
	return r.cancelled && r.compensation == 0 && r.shields > 0 && !p.spared && !p.shielded() && slices.ContainsFunc(r.open, (*pending).shielded)
}

// park keeps a timer or signal from completing because of another branch's shield. It replaces the
// step with an endless sleep, which the cancellation then fails.
func (r *workflowRun) park(p *pending) bool {
	if p.kind < abi.RecordSleep || len(p.waiters) == 0 || !r.outsideShield(p) {
		return false
	}
	if p.kind == abi.RecordWait {
		r.write(&abi.Record{Kind: abi.RecordDrop, Step: p.step, Name: bytesOf(p.name)})
	}
	r.step(&abi.Record{Kind: abi.RecordSleep, Time: abi.MaxDelay})
	p.step, p.parked, r.open = r.steps, true, append(r.open, p)
	return true
}

// unpark restores the parked steps that a shield may now depend on.
func (r *workflowRun) unpark() {
	if !r.cancelled || r.shields == 0 || r.compensation > 0 {
		return
	}
	for _, p := range slices.Clone(r.open) {
		if p.parked && !r.outsideShield(p) {
			r.write(&abi.Record{Kind: abi.RecordDrop, Step: r.take(p.step).step})
			r.arm(p)
		}
	}
}
