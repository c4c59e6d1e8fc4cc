package weir

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// In edition 1, the host delivers a cancellation once, and these rules decide which branches it reaches.

// notice spares the running branch from a cancellation that it has learned of.
func (r *workflowRun) notice() {
	if r.cancelled && !r.sparing && r.enter() && (r.shields == 0 || r.running.shields == 0) {
		r.sparing, r.noticed = true, true
		r.write(&abi.Record{Kind: abi.RecordNotice})
	}
}

// compensating reports whether branches must continue although the body has returned. Later sleeps
// and waits do not count, because a loop that ignores errors would never end.
func (r *workflowRun) compensating() bool {
	return r.shields > 0 || r.noticed && len(r.branches) > 0 && slices.ContainsFunc(r.open, func(p *pending) bool {
		return len(p.waiters) > 0 && (p.kind < abi.RecordSleep || !p.spared && (r.compensation == 0 || p.step < r.compensation))
	})
}

func (p *pending) awaitedInShield() bool {
	return slices.ContainsFunc(p.waiters, func(b *branch) bool { return b.shields > 0 })
}

// outsideShield reports whether a shield postpones a cancellation, and waits for steps other than p.
func (r *workflowRun) outsideShield(p *pending) bool {
	return r.cancelled && r.compensation == 0 && r.shields > 0 && !p.spared && !p.awaitedInShield() && slices.ContainsFunc(r.open, (*pending).awaitedInShield)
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
	r.number(&abi.Record{Kind: abi.RecordSleep, Time: abi.MaxDelay})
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
			r.drop(p, 0)
			r.arm(p)
		}
	}
}
