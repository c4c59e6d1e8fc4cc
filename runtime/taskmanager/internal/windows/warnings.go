package windows

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/window"
)

// lateWarningMillis is the least time between a task's warnings about one sender and window function.
const lateWarningMillis = 60_000

// warnings reports to the job's log that a window's result may be too low or too high.
type warnings struct {
	task    *Config
	late    map[[2]uint16]int64 // Scope.Steady of the last warning, by sender and target
	chained map[uint16]bool     // the functions that checkChain has reported
}

func (w *warnings) droppedLate(m *functions.Message) {
	s, edge := w.task.Scope, [2]uint16{m.Sender, m.Target}
	if last, ok := w.late[edge]; ok && s.Steady-last < lateWarningMillis {
		return
	}
	w.late[edge] = s.Steady
	outcome := "dropped a late message"
	if m.Sender != functions.NoSender {
		outcome += " from " + s.Plan.Functions[m.Sender].Name.String()
	}
	watermark := "the input has ended"
	if at := s.Watermark(m.Target); at < functions.EndOfTime {
		watermark = "the watermark is " + formatTime(at)
	}
	w.log(m, "late-dropped", outcome, fmt.Sprintf("its event time is %s, and %s; raise the window's allowed lateness or add a late callback "+
		"(logged once a minute; see weir help windows)", formatTime(m.Time), watermark))
}

// checkChain warns, once per function, if a firing that another may replace sends to a window. It does
// not wait for a late firing, which may first occur in production.
func (w *warnings) checkChain(o *window.Operator, m *functions.Message) {
	if o.Spec.Lateness == 0 && o.Spec.Early == 0 || w.chained[m.Target] {
		return
	}
	if target, ok := w.task.Executor.WindowTarget(); ok && o.Kept().Replaceable(m.Value) {
		w.chained[m.Target] = true
		w.log(m, "chained-windows", w.task.Scope.Plan.Functions[target].Name.String()+" may count messages twice",
			"it adds every firing of this window, but early and late firings repeat the whole result; "+
				"forward each message from the add callback instead (see weir help windows)")
	}
}

func (w *warnings) log(m *functions.Message, code, outcome, cause string) {
	w.task.Output.Warn(code, w.task.Scope.Plan.Functions[m.Target].Name.String(), string(m.Key), outcome, cause)
}

func formatTime(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339Nano) }
