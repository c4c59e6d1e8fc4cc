package effects

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
)

// noteLateOutput records that the request m is a redrive whose output a window will drop. The
// window may be in another task, but all tasks share the committed watermarks.
func (a *Applier) noteLateOutput(m, out *functions.Message, op *Effect) {
	if op.Kind == abi.Send && keyed.Redriven(m) && firings.AddsToPane(out) && firings.DropsAsLate(a.Scope, out.Target, out.Time) &&
		!firings.KeepsAsLate(a.Scope, out.Target, out.Time) { // the late record then replaces the letter
		a.NoteLate(m)
	}
}

// NoteLate marks the redrive m as late until its response.
func (a *Applier) NoteLate(m *functions.Message) {
	if a.lateRedrives == nil {
		a.lateRedrives = map[string]bool{}
	}
	a.lateRedrives[string(functions.Ext(m.Ext, functions.TagRedrive))] = true
}

// reportLateOutput adds what NoteLate recorded for m to its response.
func (a *Applier) reportLateOutput(m *functions.Message, answer *router.Answer) {
	if len(a.lateRedrives) == 0 || !keyed.Redriven(m) {
		return
	}
	id := string(functions.Ext(m.Ext, functions.TagRedrive))
	if a.lateRedrives[id] && answer.Problem == nil {
		answer.Header = append(answer.Header, [2]string{deadletter.HeaderDropped, deadletter.Late})
	}
	delete(a.lateRedrives, id)
}
