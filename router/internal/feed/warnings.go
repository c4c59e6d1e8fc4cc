package feed

import (
	"fmt"
	"log/slog"
	"time"
)

// warnInterval is how often a warning repeats while its cause lasts.
const warnInterval = time.Minute

// Warnings logs doubts about the results of one input, in the form that weir jobs shows. Without a
// Log, it discards them. It is not safe for concurrent use.
type Warnings struct {
	Log   *slog.Logger
	Input string

	last map[[2]string]time.Time // by code and setting
}

// Warn reports a doubt about one of the input's settings.
func (w *Warnings) Warn(code, setting, format string, args ...any) {
	key := [2]string{code, setting}
	if w.Log == nil || time.Since(w.last[key]) < warnInterval {
		return
	}
	if w.last == nil {
		w.last = map[[2]string]time.Time{}
	}
	w.last[key] = time.Now()
	w.Log.Warn(fmt.Sprintf(format, args...), "warning", code, "subject", setting+" of "+w.Input)
}
