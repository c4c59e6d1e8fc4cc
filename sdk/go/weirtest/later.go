package weirtest

import (
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/window"
)

// delayed is a message that waits until it is due.
type delayed struct {
	Delayed
	from message
	op   abi.Op
}

// Delayed is a pending delayed message.
type Delayed struct {
	Due   time.Time
	Token string // empty if the message has no token
	Sent
}

// Delayed returns the pending delayed messages, ordered by due time.
func (h *Harness) Delayed() []Delayed {
	waiting := make([]Delayed, 0, len(h.delayed))
	for i := range h.delayed {
		if d := &h.delayed[i]; d.Type != windowTimerType && d.from.event == nil && d.from.mark.Stage != window.Pass {
			waiting = append(waiting, d.Delayed)
		}
	}
	return waiting
}

// Advance moves the clock forward, and fires each delayed message and workflow timer at its due time.
// After [Harness.Load], it also runs the schedules.
func (h *Harness) Advance(d time.Duration) {
	h.t.Helper()
	until := h.now.Add(d)
	h.runSchedules(until)
	h.advanceTo(until)
}

func (h *Harness) advanceTo(until time.Time) {
	h.t.Helper()
	for n := 0; len(h.delayed) > 0 && !h.delayed[0].Due.After(until); {
		next := h.delayed[0]
		h.delayed = h.delayed[1:]
		if next.Due.After(h.now) {
			h.now = next.Due
		}
		if next.from.event != nil {
			h.queue = append(h.queue, next.from)
		} else {
			h.send(&next.from, &next.op)
		}
		if n = h.deliver(n); n == maxDeliveries {
			h.t.Fatalf("weirtest: %d invocations in one Advance: use smaller steps, or check for an endless loop of delayed messages", n)
		}
	}
	h.now = until
}

// SetTime sets the clock, with millisecond precision. Moving it forward delivers delayed messages
// as Advance does.
func (h *Harness) SetTime(now time.Time) {
	h.t.Helper()
	if now.After(h.now) {
		h.Advance(now.Sub(h.now))
	}
	h.now = now
}

// delay keeps a message until Advance comes to it. One with a token takes the place of the one before.
func (h *Harness) delay(m *message, op *abi.Op) {
	token := string(op.Topic)
	if token != "" {
		h.cancel(m, token)
	}
	d := delayed{from: *m, op: *op, Delayed: Delayed{h.now.Add(time.Duration(op.Delay) * time.Millisecond), token, sent(m, op)}}
	d.from.root = nil
	at, _ := slices.BinarySearchFunc(h.delayed, d.Due, func(other delayed, due time.Time) int {
		if other.Due.After(due) {
			return 1
		}
		return -1 // behind those that are due at the same time
	})
	h.delayed = slices.Insert(h.delayed, at, d)
}

func (h *Harness) cancel(m *message, token string) {
	from := weir.Address{Type: m.function, Key: m.key}
	named := func(d delayed) bool { return d.Token == token && d.From == from }
	h.delayed, h.events.timers = slices.DeleteFunc(h.delayed, named), slices.DeleteFunc(h.events.timers, named)
}
