package feed

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
)

// Warnings logs doubts about the results of one input, in the form that weir jobs shows. Without a
// Log, it discards them. It is not safe for concurrent use.
type Warnings struct {
	Log   *slog.Logger
	Input string

	raised, logged map[[2]string]time.Time // by code and setting
}

// Warn reports a doubt about one of the input's settings.
func (w *Warnings) Warn(code, setting, format string, args ...any) {
	key := [2]string{code, setting}
	if w.Log == nil || time.Since(w.raised[key]) < functions.WarningRaiseInterval {
		return
	}
	if w.raised == nil {
		w.raised, w.logged = map[[2]string]time.Time{}, map[[2]string]time.Time{}
	}
	w.raised[key] = time.Now()
	level := slog.Level(functions.WarningRepeatLevel)
	if time.Since(w.logged[key]) >= functions.WarningLogInterval {
		level, w.logged[key] = slog.LevelWarn, time.Now()
	}
	w.Log.Log(context.Background(), level, fmt.Sprintf(format, args...), "warning", code, "subject", setting+" of "+w.Input)
}
