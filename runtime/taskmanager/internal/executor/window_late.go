package executor

import (
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// errDroppedLate is the result of staging a redriven message that a window has dropped.
var errDroppedLate = errors.New("the window has expired")

// divertLate counts a message whose windows have expired, and addresses it to the late handler.
func (w *windower) divertLate(m *functions.Message) {
	s, at := w.executor.scope, len(w.store.memory)
	if !keyed.Redriven(m) { // a redrive reports its own outcome, and may be repeated
		s.Totals.AddLate(string(s.Plan.Functions[m.Target].NameBytes), 1)
	}
	w.store.memory = window.AppendLateExt(w.store.memory, m.Ext)
	m.Ext = w.store.memory[at:]
}

// droppedRedrive reports whether m is a redriven message that the late handler has ignored. Every
// window function has that handler, and older modules do not declare whether it is the user's. The
// invocation's writes start at index first.
func (w *windower) droppedRedrive(spec *abi.Windows, m *functions.Message, first int) bool {
	a := w.store.applier
	return keyed.Redriven(m) && hasHandler(m, abi.HandlerLate) && !spec.HandlesLate &&
		len(a.writes) == first && len(a.effects) == 0 && !w.executor.maps.NeedsCommit()
}

// dropsAsLate reports whether a function drops a message with this event time because its windows
// have expired. It reads no state, so it cannot see an open session that reaches back to that time.
func dropsAsLate(s *scope.Scope, target uint16, eventTime int64) bool {
	o := window.Operator{Spec: s.Plan.Functions[target].Windows, Watermark: s.Watermark(target)}
	return o.Spec != nil && (!o.Spec.HandlesLate && o.Expired(o.Time(eventTime)) || o.PartlyExpired(o.Time(eventTime)))
}

// notePartlyLate records a redrive that joins an open window, but also belongs to an expired one.
func (w *windower) notePartlyLate(o *window.Operator, m *functions.Message, t int64) {
	if keyed.Redriven(m) && o.PartlyExpired(t) {
		w.store.applier.noteLate(m)
	}
}
