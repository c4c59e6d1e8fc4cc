package windows

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/sdk/abi"
)

// warnings reports that a window's result may be too low or too high.
type warnings struct {
	task *effects.Task
	last map[warningKey]warningTimes
}

type warningTimes struct{ raised, logged int64 } // Scope.Steady

type warningKey struct {
	reason   string
	from, to uint16 // functions
}

// due reports whether a warning may be raised and logged now, and if so starts the next intervals.
func (w *warnings) due(key warningKey) (raise, log bool) {
	now := w.task.Scope.Steady
	last, seen := w.last[key]
	if seen && now-last.raised < functions.WarningRaiseInterval.Milliseconds() {
		return false, false
	}
	log = !seen || now-last.logged >= functions.WarningLogInterval.Milliseconds()
	if log {
		last.logged = now
	}
	w.last[key] = warningTimes{now, last.logged}
	return true, log
}

func (w *warnings) droppedLate(m *functions.Message, advice string) {
	raise, log := w.due(warningKey{"late", m.Sender, m.Target})
	if !raise {
		return
	}
	outcome := "dropped a late message"
	if m.Sender != functions.NoSender {
		outcome += " from " + w.name(m.Sender)
	}
	cause := fmt.Sprintf("%s; %s (logged once a minute; see weir help windows)", firings.WhyLate(w.task.Scope, m), advice)
	w.task.Output.Raise("late-dropped", w.name(m.Target), string(m.Key), outcome, cause)
	if log {
		w.task.Output.LogToJob(abi.LogWarn, w.name(m.Target), string(m.Key), outcome, cause)
	}
}

// chained warns that a window adds a repeated firing of another, as it does in edition 1.
func (w *warnings) chained(from uint16, m *functions.Message) {
	raise, log := w.due(warningKey{"chained", from, m.Target})
	if !raise {
		return
	}
	const cause = "it adds every firing of this window, but early and late firings repeat the whole result; " +
		"declare edition 2, in which it adds only the final result; then dismiss this warning; see weir help windows"
	outcome := w.name(m.Target) + " may count messages twice"
	w.task.Output.Raise(functions.WarningChainedWindows, w.name(from)+" to "+w.name(m.Target), "", outcome, cause)
	if log {
		w.task.Output.LogToJob(abi.LogWarn, w.name(from), "", outcome, cause)
	}
}

func (w *warnings) name(function uint16) string {
	return w.task.Scope.Plan.Functions[function].Name.String()
}
