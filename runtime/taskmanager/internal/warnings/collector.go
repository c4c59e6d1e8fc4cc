// Package warnings collects a task's warnings about correctness. See [Collector].
package warnings

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Collector holds the warnings of a task's open epoch, which the next checkpoint commits. It is safe
// for concurrent use.
//
// A warning is a log line with a code, so ingresses and guests need no further interface to raise
// one. The collector finds such lines in the server's log (Logger) and in the job's log (JobLog).
type Collector struct {
	Wake chan<- struct{} // the task's; optional

	pending atomic.Bool
	mu      sync.Mutex // guards raised
	raised  checkpoint.Warnings
}

// Raise records a warning without logging it.
func (c *Collector) Raise(w functions.Warning) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.raised = c.raised.With(checkpoint.Warning{Warning: w})
	c.pending.Store(true)
	select {
	case c.Wake <- struct{}{}:
	default:
	}
}

// Pending reports whether a warning needs a checkpoint.
func (c *Collector) Pending() bool { return c.pending.Load() }

// Seal returns the warnings of the open epoch, and resets them.
func (c *Collector) Seal() checkpoint.Warnings {
	c.mu.Lock()
	defer c.mu.Unlock()
	raised := c.raised
	c.raised = nil
	c.pending.Store(false)
	return raised
}

// Logger returns a logger that also raises the records with the attribute "warning", which is the
// code. The attribute "subject" is optional, and the others are appended to the text.
func (c *Collector) Logger(log *slog.Logger) *slog.Logger {
	return slog.New(handler{log.Handler(), c})
}

type handler struct {
	next      slog.Handler
	collector *Collector
}

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || level == functions.WarningRepeatLevel || h.next.Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	w := functions.Warning{Text: r.Message}
	var details []string
	for a := range r.Attrs {
		switch a.Key {
		case "warning":
			w.Code = a.Value.String()
		case "subject":
			w.Subject = a.Value.String()
		default:
			details = append(details, a.String())
		}
	}
	if w.Code != "" {
		if len(details) > 0 {
			w.Text = fmt.Sprintf("%s (%s)", w.Text, strings.Join(details, ", "))
		}
		h.collector.Raise(w)
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.next.WithAttrs(attrs), h.collector}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.next.WithGroup(name), h.collector}
}
