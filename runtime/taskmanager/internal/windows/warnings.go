package windows

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

// warningMillis is the least time between a task's warnings with the same key.
const warningMillis = 60_000

// warnings reports that a window's result may be too low or too high.
type warnings struct {
	task *Config
	last map[warningKey]int64 // Scope.Steady
}

type warningKey struct {
	code     string
	from, to uint16 // functions
}

// due reports whether a warning may be raised now, and if so starts its next interval.
func (w *warnings) due(key warningKey) bool {
	now := w.task.Scope.Steady
	if last, ok := w.last[key]; ok && now-last < warningMillis {
		return false
	}
	w.last[key] = now
	return true
}

func (w *warnings) droppedLate(m *functions.Message, advice string) {
	key := warningKey{"late-dropped", m.Sender, m.Target}
	if !w.due(key) {
		return
	}
	outcome := "dropped a late message"
	if m.Sender != functions.NoSender {
		outcome += " from " + w.name(m.Sender)
	}
	w.task.Output.Warn(key.code, w.name(m.Target), string(m.Key), outcome,
		fmt.Sprintf("%s; %s (logged once a minute; see weir help windows)", lateness(w.task.Scope, m), advice))
}

// repeated warns that a window adds m, which stems from a firing that another may repeat. It does not
// wait for a late firing, which may first occur in production.
func (w *warnings) repeated(upstream uint16, m *functions.Message) {
	if key := (warningKey{"chained-windows", upstream, m.Target}); w.due(key) {
		w.task.Output.Warn(key.code, w.name(upstream), string(m.Key), w.name(m.Target)+" may count messages twice",
			"it adds every firing of this window, but early and late firings repeat the whole result; "+
				"declare edition 2, in which it adds only the last; see weir help editions")
	}
}

func (w *warnings) name(function uint16) string {
	return w.task.Scope.Plan.Functions[function].Name.String()
}

// lateness explains why a message is late.
func lateness(s *scope.Scope, m *functions.Message) string {
	watermark := "the input has ended"
	if at := s.Watermark(m.Target); at < functions.EndOfTime {
		watermark = "the watermark is " + formatTime(at)
	}
	return "its event time is " + formatTime(m.Time) + ", and " + watermark
}

func formatTime(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339Nano) }
