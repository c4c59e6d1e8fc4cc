package weirtest

import (
	"slices"
	"sort"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// eventClock holds the watermarks and event-time timers of a Harness.
type eventClock struct {
	input      time.Time // of the following calls; zero means the harness's time
	watermarks map[string]int64
	timers     []delayed            // by due time
	waiting    map[string][]message // by ordered function, in turn
}

func (c *eventClock) watermark(function string) int64 {
	if watermark, ok := c.watermarks[function]; ok {
		return watermark
	}
	return abi.NoWatermark
}

// annotate adds the watermark to a message for an event-time function.
func (c *eventClock) annotate(m abi.Message, to *description) *abi.Message {
	if _, inTurn := abi.Watermark(m.Ext); to.EventTime != nil && !inTurn {
		m.Ext = append(abi.AppendWatermark(nil, c.watermark(to.Type)), m.Ext...)
	}
	return &m
}

// SetEventTime sets the event time of the following records and requests. It does not move the
// watermark. The zero time restores the default, which is Now.
func (h *Harness) SetEventTime(t time.Time) { h.events.input = t }

func (h *Harness) eventTime() int64 {
	if h.events.input.IsZero() {
		return h.now.UnixMilli()
	}
	return h.events.input.UnixMilli()
}

// AdvanceWatermark moves the watermark forward to t and fires the event-time timers that become due.
// Ordered functions get their waiting messages. As on a server, upstream functions go first.
func (h *Harness) AdvanceWatermark(t time.Time) {
	h.t.Helper()
	if h.events.watermarks == nil {
		h.events.watermarks = map[string]int64{}
	}
	order, cyclic := eventTimeOrder(h.functions)
	for n, done := 0, false; !done; {
		next := t
		if cyclic { // an earlier timer is waiting for a session
			timers := h.events.timers
			if i := slices.IndexFunc(timers, func(d delayed) bool { return d.op.Delay > h.events.watermark(order[0]) }); i >= 0 && timers[i].Due.Before(t) {
				next = timers[i].Due
			}
			if at := h.events.nextWaiting(h.events.watermark(order[0]), next.UnixMilli()); at < next.UnixMilli() {
				next = time.UnixMilli(at)
			}
		}
		limit := min(next.UnixMilli(), abi.EndOfTime)
		for i, function := range order {
			limit = h.chains.limit(&h.events, order[:i], function, limit)
			h.events.watermarks[function] = max(h.events.watermark(function), limit)
			if n = h.deliver(n); n == maxDeliveries {
				h.t.Fatalf("weirtest: %d invocations in one AdvanceWatermark: check for a timer that always sets itself again", n)
			}
			limit = h.holdForSessions(function, limit)
		}
		done = next.Equal(t)
	}
}

// EndInput delivers all waiting messages and fires all event-time timers, as the end of bounded input does.
func (h *Harness) EndInput() {
	h.t.Helper()
	h.AdvanceWatermark(time.UnixMilli(abi.EndOfTime))
}

// eventTimeOrder returns the event-time functions, upstream first.
func eventTimeOrder(all []description) (order []string, cyclic bool) {
	seen := map[string]bool{}
	var visit func(f *description)
	visit = func(f *description) {
		if cyclic = cyclic || seen[f.Type] && !slices.Contains(order, f.Type); seen[f.Type] || f.EventTime == nil {
			return
		}
		seen[f.Type] = true
		for i := range all {
			if slices.Contains(f.EventTime.After, all[i].Type) {
				visit(&all[i])
			}
		}
		order = append(order, f.Type)
	}
	for i := range all {
		visit(&all[i])
	}
	return order, cyclic
}

func (h *Harness) setEventTimer(m *message, op *abi.Op) {
	d := delayed{from: *m, op: *op, Delayed: Delayed{time.UnixMilli(op.Delay), string(op.Topic), sent(m, op)}}
	if d.Token != "" {
		h.cancel(m, d.Token)
	}
	d.from.root, d.from.abi.Time = nil, op.Delay
	timers := h.events.timers
	h.events.timers = slices.Insert(timers, sort.Search(len(timers), func(i int) bool { return timers[i].Due.After(d.Due) }), d)
}

// refill fires due event-time timers until a message is queued, and reports whether one is.
func (h *Harness) refill() bool {
	for c := &h.events; len(h.queue) == 0; {
		i := slices.IndexFunc(c.timers, func(d delayed) bool { return d.op.Delay <= c.watermark(d.From.Type) })
		if i < 0 {
			return false
		}
		if h.order(c.timers[i].From.Type) != nil {
			h.fireInOrder(i)
			if len(h.queue) == 0 {
				h.releaseMessage()
			}
			continue
		}
		next := c.timers[i]
		c.timers = slices.Delete(c.timers, i, i+1)
		h.send(&next.from, &next.op)
	}
	return true
}
