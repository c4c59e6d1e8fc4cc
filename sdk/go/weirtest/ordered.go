package weirtest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// orderSpec is the description of an ordered function.
type orderSpec struct {
	Priority   []string
	AcceptLate bool
}

// order returns nil unless a function is ordered.
func (h *Harness) order(function string) *orderSpec {
	if spec := h.functions[h.index(function)].EventTime; spec != nil {
		return spec.Ordered
	}
	return nil
}

// runsNow reports whether m runs now. Otherwise it waits for the watermark, or has failed because it is late.
func (h *Harness) runsNow(m *message) bool {
	h.t.Helper()
	order, watermark := h.order(m.function), h.events.watermark(m.function)
	switch {
	case order == nil || m.passes():
		return true
	case m.abi.Time > watermark:
		h.wait(m, order)
		return false
	case !order.AcceptLate:
		format := func(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339Nano) }
		h.fail(m, abi.CodeError, fmt.Sprintf("late message: its event time %s is not after the watermark %s", format(m.abi.Time), format(watermark)))
	}
	return order.AcceptLate
}

// passes reports whether a message for an ordered function runs at once, whatever its time.
func (m *message) passes() bool {
	if _, inTurn := abi.Watermark(m.abi.Ext); inTurn || m.abi.Kind != abi.KindSend {
		return inTurn || m.abi.Kind != abi.KindIngress
	}
	return m.toSelf() || m.delayed || m.caller != "" || m.mark.Stage == window.Pass || len(m.abi.SenderType) == 0
}

func (m *message) toSelf() bool {
	return string(m.abi.SenderType) == m.function && string(m.abi.SenderKey) == m.key
}

// wait inserts m among the waiting messages of its function.
func (h *Harness) wait(m *message, order *orderSpec) {
	priority := func(m *message) int {
		return slices.Index(append(slices.Clip(order.Priority), m.handler()), m.handler())
	}
	waiting := h.events.waiting[m.function]
	at := sort.Search(len(waiting), func(i int) bool {
		other := &waiting[i]
		return cmp.Or(cmp.Compare(other.abi.Time, m.abi.Time), cmp.Compare(priority(other), priority(m)), bytes.Compare(other.source(), m.source())) > 0
	})
	if h.events.waiting == nil {
		h.events.waiting = map[string][]message{}
	}
	h.events.waiting[m.function] = slices.Insert(waiting, at, *m)
}

func (m *message) handler() string { return string(abi.PseudoHeader(m.abi.Ext, abi.HeaderHandler)) }

// source returns where m comes from, in a form whose byte order breaks ties as on a server.
func (m *message) source() []byte {
	terminated := func(text []byte) string { return strings.ReplaceAll(string(text), "\x00", "\x00\xff") + "\x00\x00" }
	switch at := abi.Coordinates(m.abi.Ext); {
	case m.abi.Kind == abi.KindIngress && len(at) >= 12:
		b := binary.BigEndian.AppendUint32([]byte("\x00"+terminated(at[12:])), binary.LittleEndian.Uint32(at))
		return binary.BigEndian.AppendUint64(b, binary.LittleEndian.Uint64(at[4:]))
	case m.abi.Kind == abi.KindIngress:
		return []byte{0}
	case len(m.abi.SenderType) == 0:
		return []byte{2}
	}
	return append([]byte("\x01"+terminated(m.abi.SenderType)+terminated(m.abi.SenderKey)), m.cause...)
}

// maxCauseBytes limits message.cause, as on a server.
const maxCauseBytes = 1 << 10

// inheritOrder gives out what an ordered function needs to know about m, which has caused it.
func (h *Harness) inheritOrder(m, out *message, kind abi.OpKind) {
	from := h.index(m.function)
	out.delayed = kind == abi.Later
	if from < 0 || kind != abi.Send {
		return
	}
	if f := &h.functions[from]; len(f.States) == 0 && f.Workflow == nil && h.order(m.function) == nil {
		out.cause = m.source()
		out.cause = out.cause[:min(len(out.cause), maxCauseBytes)]
	}
	if watermark, inTurn := abi.Watermark(m.abi.Ext); inTurn && out.toSelf() {
		out.abi.Ext = abi.AppendWatermark(slices.Clip(out.abi.Ext), watermark)
	}
}

// releaseMessage queues the next waiting message whose turn has come, and reports whether there is one.
func (h *Harness) releaseMessage() bool {
	for _, f := range h.functions {
		waiting := h.events.waiting[f.Type]
		if len(waiting) == 0 || waiting[0].abi.Time > h.events.watermark(f.Type) {
			continue
		}
		m := waiting[0]
		if slices.ContainsFunc(h.events.timers, func(d delayed) bool { return d.From.Type == f.Type && d.op.Delay < m.abi.Time }) {
			continue
		}
		m.setTurn(m.abi.Time - 1)
		h.events.waiting[f.Type], h.queue = waiting[1:], append(h.queue, m)
		return true
	}
	return false
}

// fireInOrder fires the timer at index i of an ordered function, or the one that wins a tie with it.
func (h *Harness) fireInOrder(i int) {
	c := &h.events
	for k := i + 1; k < len(c.timers) && c.timers[k].op.Delay == c.timers[i].op.Delay; k++ {
		if c.timers[k].From == c.timers[i].From && c.timers[k].Token < c.timers[i].Token {
			i = k
		}
	}
	next := c.timers[i]
	c.timers = slices.Delete(c.timers, i, i+1)
	h.send(&next.from, &next.op)
	if len(h.queue) == 0 || !h.queue[0].toSelf() {
		return
	}
	watermark := next.op.Delay
	if c.watermark(next.From.Type) == abi.EndOfTime && !slices.ContainsFunc(c.waiting[next.From.Type], func(m message) bool { return m.key == next.From.Key }) {
		watermark = abi.EndOfTime
	}
	h.queue[0].setTurn(watermark)
}

func (m *message) setTurn(watermark int64) {
	m.abi.Ext = abi.AppendExt(abi.AppendWatermark(slices.Clip(m.abi.Ext), watermark), abi.TagInOrder, nil)
}

// nextWaiting returns the earliest time of a waiting message that is after a watermark, or limit.
func (c *eventClock) nextWaiting(watermark, limit int64) int64 {
	for _, waiting := range c.waiting {
		if i := slices.IndexFunc(waiting, func(m message) bool { return m.abi.Time > watermark }); i >= 0 {
			limit = min(limit, waiting[i].abi.Time)
		}
	}
	return limit
}
