package weirtest

import (
	"bytes"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/window"
)

const (
	panePrefix      = "\x00pane" // starts the state name of a pane
	windowTimerType = "\x00window timer"
)

// HasWindowState reports whether an address stores any part of a window.
func (h *Harness) HasWindowState(function, key string) bool {
	for p := range h.state {
		if p.function == function && p.key == key && strings.HasPrefix(p.state, panePrefix) {
			return true
		}
	}
	return false
}

// LateRecords returns the messages that a server would keep for a redrive: in edition 2, those that
// were late for a window without a Late callback.
func (h *Harness) LateRecords() []Sent { return slices.Clone(h.late) }

// dispatch runs a message, through the server's window operator if its function has windows.
func (h *Harness) dispatch(m *message) {
	h.t.Helper()
	states := h.functions[h.index(m.function)].States
	i := slices.IndexFunc(states, func(s declared) bool { return s.Windows != nil })
	if i < 0 {
		h.invoke(m)
		return
	}
	if err := window.Validate(states[i].Windows); err != nil {
		h.t.Fatalf("weirtest: function %s: %v", m.function, err)
	}
	o := &window.Operator{Spec: states[i].Windows, Store: paneStore{h, m}, Now: h.now.UnixMilli(), Watermark: h.events.watermark(m.function)}
	o.Finals = o.Spec.Final || h.edition.CountsFiringsOnce()
	mark, t := m.mark, o.Time(m.abi.Time)
	switch {
	case string(m.abi.Type) == windowTimerType:
		timer, _ := window.ParseTimer(m.abi.Value)
		f := o.Expire(timer)
		if len(f.Parts) == 0 || !h.fire(m, o.Spec, f) {
			return
		}
	case m.abi.Kind == abi.KindMigrate || abi.PseudoHeader(m.abi.Ext, abi.HeaderHandler) != nil:
	case mark.Obstacle != window.NoObstacle:
		h.fail(m, abi.CodeError, mark.Refusal(h.functions[mark.From].Type, h.functions[mark.By].Type, m.function))
		return
	case o.Late(t) || mark.Stage > window.Repeated && o.PartlyExpired(t):
		m.mark = window.Mark{}
		if h.edition.KeepsLateRecords() && !o.Spec.HandlesLate {
			from := weir.Address{Type: string(m.abi.SenderType), Key: string(m.abi.SenderKey)}
			h.late = append(h.late, Sent{from, m.function, m.key, string(m.abi.Type), Value{m.abi.Value}})
		}
		m.abi.Ext = window.AppendLateExt(nil, m.abi.Ext)
	default:
		m.mark = window.Mark{}
		h.addToPane(o, m, place{m.function, m.key, states[i].Name})
		return
	}
	h.invoke(m)
}

// addToPane invokes the default handler with the accumulator of the message's pane.
func (h *Harness) addToPane(o *window.Operator, m *message, accumulator place) {
	h.t.Helper()
	t, failures := o.Time(m.abi.Time), len(h.failures)
	pane := o.Read(o.Locate(t))
	if pane.Exists && !o.Spec.Full {
		h.state[accumulator] = stored{value: pane.Data}
	}
	h.invoke(m)
	u := window.Update{Count: 1, First: t, Last: t, Data: h.state[accumulator].value}
	delete(h.state, accumulator)
	if o.Spec.Full {
		u.Data = window.AppendMessage(nil, m.abi.Value)
	}
	if len(h.failures) == failures {
		o.Add(&pane, &u)
	}
	if o.Bridged() {
		h.mergeSessions(o, t, accumulator)
	}
}

// mergeSessions combines the accumulators of the sessions that a message with time t has joined.
func (h *Harness) mergeSessions(o *window.Operator, t int64, accumulator place) {
	h.t.Helper()
	earlier, later, _ := o.Unmerged(t)
	h.invoke(&message{function: accumulator.function, key: accumulator.key, abi: abi.Message{
		Kind: abi.KindSend, Time: t, Value: window.AppendMerge(nil, &earlier, &later), Ext: abi.AppendHeader(nil, abi.HeaderHandler, abi.HandlerMerge),
	}})
	if merged, ok := h.state[accumulator]; ok {
		o.Merge(&earlier, &later, merged.value)
		delete(h.state, accumulator)
	}
}

// holdForSessions limits the watermark of the functions that follow a function. A session fires 1 ms
// after the event time of its results, which must not be late.
func (h *Harness) holdForSessions(function string, watermark int64) int64 {
	sessions := slices.ContainsFunc(h.functions[h.index(function)].States, func(s declared) bool { return s.Windows.Delay() > 0 })
	if sessions && slices.ContainsFunc(h.events.timers, func(d delayed) bool { return d.From.Type == function && d.op.Delay == watermark+1 }) {
		return watermark - 1
	}
	return watermark
}

// paneStore implements window.Store for the address of a message.
type paneStore struct {
	h *Harness
	m *message
}

func (s paneStore) place(id window.ID) place {
	return place{s.m.function, s.m.key, string(id.Append([]byte(panePrefix)))}
}

func (s paneStore) Read(values [][]byte, from window.ID, n int) [][]byte {
	for i := range n {
		values = append(values, s.h.state[s.place(from.Plus(i))].value)
	}
	return values
}

func (s paneStore) Write(id window.ID, value []byte) {
	if value == nil {
		delete(s.h.state, s.place(id))
	} else {
		s.h.state[s.place(id)] = stored{value: bytes.Clone(value)}
	}
}

func (s paneStore) SetTimer(t window.Timer, clock window.Clock, due int64) {
	token := t.Append(nil)
	op := &abi.Op{Target: []byte(s.m.function + "#" + abi.HandlerFire), Key: []byte(s.m.key), Type: []byte(windowTimerType), Topic: token, Value: token}
	switch clock {
	case window.EventTime:
		op.Delay = min(due, abi.EndOfTime)
		s.h.setEventTimer(s.m, op)
	case window.ProcessingTime:
		op.Delay = due - s.h.now.UnixMilli()
		s.h.delay(s.m, op)
	case window.Immediate:
		s.h.send(s.m, op)
	}
}

func (s paneStore) CancelTimer(t window.Timer) { s.h.cancel(s.m, string(t.Append(nil))) }
