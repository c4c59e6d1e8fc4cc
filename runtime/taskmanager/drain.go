package taskmanager

import (
	"sync/atomic"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// callDrain counts an attempt's unanswered calls that are not wire.Repeatable, including those that
// this process has forwarded. A call is counted before it checks closed, so the drain misses none.
// The methods accept nil, which stands for a repeatable call.
type callDrain struct {
	pending atomic.Int64
	closed  atomic.Bool
	done    atomic.Pointer[func()] // called once when no call is pending; must not block
}

// admit returns the drain that now waits for a call, or nil. A call that it refuses must not get a
// waiter: the attempt may end at any moment, and would tell it that the call may have taken effect.
func (d *callDrain) admit(call *router.Call) (_ *callDrain, ok bool) {
	if wire.Repeatable(call) {
		return nil, true
	}
	d.pending.Add(1)
	if d.closed.Load() {
		d.release()
		return nil, false
	}
	return d, true
}

func (d *callDrain) release() {
	if d == nil {
		return
	}
	d.pending.Add(-1)
	if d.closed.Load() && d.pending.Load() == 0 { // in this order, because calls may enter until it closes
		if done := d.done.Swap(nil); done != nil {
			(*done)()
		}
	}
}

// drainCalls carries out wire.DrainCalls.
func (w *worker) drainCalls() {
	d := &w.gateway.drain
	d.done.Store(new(func() { w.events.Put(func() { w.send(&wire.CallsDrained{Attempt: w.attempt}) }) }))
	d.closed.Store(true)
	if d.pending.Add(1) > 1 {
		w.want(wire.Want{Now: true}) // replies must not wait for the checkpoint interval
	}
	d.release()
}
