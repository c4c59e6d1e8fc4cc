package weir

import (
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Race waits for the first future to complete, and returns its index and its error. A signal counts
// from its arrival, even if the run was busy then. The others can still be awaited. Their calls and
// branches continue, but a [Signal] that has lost takes no signal until it is awaited again.
// Race panics if there are no futures.
func Race(futures ...Awaitable) (int, error) {
	if len(futures) == 0 {
		panic("weir: Race needs at least one future")
	}
	run, all := futures[0].state().run, make([]*pending, len(futures))
	if !run.enter() {
		return 0, errGoroutine
	}
	for i, f := range futures {
		all[i] = f.state()
		all[i].raced = true
	}
	winner := run.race(all)
	run.raced = append(run.raced, all...)
	return slices.Index(all, winner), winner.err
}

// race is await, but first lets the host deliver the signals that arrived before a complete contender.
func (r *workflowRun) race(all []*pending) *pending {
	r.rearm(all)
	first := earliest(all)
	if first == nil || !r.canMark() {
		return r.await(all...)
	}
	incomplete := slices.DeleteFunc(slices.Clone(all), func(p *pending) bool { return p.order != 0 })
	if len(incomplete) > 0 && r.waitsForSignal() {
		marker := r.mark(first.at)
		if winner := r.await(append(incomplete, marker)...); winner != marker {
			r.drop(marker, 0)
			return winner
		}
	}
	return r.await(first)
}

func (r *workflowRun) waitsForSignal() bool {
	return r.mayReclaim() || slices.ContainsFunc(r.open, func(p *pending) bool { return p.kind == abi.RecordWait && p.handler == nil })
}

func (r *workflowRun) canMark() bool {
	return r.ordered && !r.cancelled && (!r.stopped || r.inShield())
}

// mark makes a step that completes after the events up to an arrival.
func (r *workflowRun) mark(arrival int64) *pending {
	p := &pending{run: r, kind: abi.RecordSleep, name: "race"}
	r.begin(p, &abi.Record{Flags: abi.FlagMarker, Name: bytesOf(p.name), Time: arrival})
	return p
}

// SignalWithin waits for the next signal with this name. ok is false if none arrives in time, and a
// later one is kept. With a negative timeout, it takes only a signal that arrived that long ago, so
// deadline.Sub(wf.Now()) works even if the run was busy at the deadline.
func SignalWithin[T any](wf *Workflow, name string, timeout time.Duration) (value T, ok bool, err error) {
	signal := Signal[T](wf, name)
	var deadline Awaitable
	if r := &wf.run; timeout < 0 && r.enter() && r.canMark() {
		deadline = r.mark((r.now + timeout.Milliseconds()) * 1000)
	} else {
		deadline = wf.Timer(timeout)
	}
	if winner, err := Race(signal, deadline); winner == 1 {
		return value, false, err
	}
	value, err = signal.Get()
	return value, err == nil, err
}

// dropLosers closes the waits and timers that lost a race and that no branch awaits. Otherwise a
// wait would take the next signal, and a loop would accumulate timers. A timer that was reused is
// probably a loop's deadline, and stays.
func (r *workflowRun) dropLosers() {
	for _, p := range r.raced {
		droppable := p.kind == abi.RecordWait || p.kind == abi.RecordSleep && !p.reused
		if droppable && len(p.waiters) == 0 && r.drop(p, 0) {
			p.dropped = true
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
