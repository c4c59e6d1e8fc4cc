package abi

import (
	"errors"
	"strconv"
	"time"
)

// FeatureWindows is the feature of a module that has window functions.
const FeatureWindows = "windows"

// The internal handlers that every window function declares.
const (
	HandlerFire = "fire" // receives {"start", "end", "timing", "parts"} as JSON
	HandlerLate = "late" // receives the messages whose windows have all expired
)

// Kinds of windows. A tumbling window is a sliding or count window whose slide equals its size.
const (
	WindowSliding = "sliding"
	WindowSession = "session"
	WindowCount   = "count"
)

// MaxPanes limits the panes of a sliding window, because each firing reads them all.
const MaxPanes = 10_000

// Windows describes how the host groups a function's messages. Lengths are in milliseconds, or in
// messages for count windows.
type Windows struct {
	Kind           string `json:"kind"`
	Size           int64  `json:"size"` // of a session: its gap
	Slide          int64  `json:"slide,omitempty"`
	Offset         int64  `json:"offset,omitempty"`
	Lateness       int64  `json:"lateness,omitempty"`
	Early          int64  `json:"early,omitempty"` // interval of early firings, in processing time
	ProcessingTime bool   `json:"processingTime,omitempty"`
	Full           bool   `json:"full,omitempty"` // keep the messages instead of an accumulator
}

// EventTime reports whether the watermark fires the windows.
func (w *Windows) EventTime() bool { return w.Kind != WindowCount && !w.ProcessingTime }

// Pane returns the length of a pane: the greatest common divisor of the size and the slide.
func (w *Windows) Pane() int64 {
	a, b := w.Size, w.Slide
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// Validate returns an error if the host cannot run these windows.
func (w *Windows) Validate() error {
	problem := ""
	switch {
	case w.Kind != WindowSliding && w.Kind != WindowSession && w.Kind != WindowCount:
		problem = "the window kind must be sliding, session or count"
	case w.Kind == WindowCount && (w.Size < 1 || w.Size > 1e9):
		problem = "the window size is " + w.length(w.Size) + "; it must be 1 to 1000000000"
	case w.Size < 1 || w.Size > MaxDelay:
		problem = "the window size or gap is " + w.length(w.Size) + "; it must be 1ms to 10 years"
	case w.Kind == WindowSession && w.Slide != 0:
		problem = "session windows cannot have a slide"
	case w.Kind != WindowSession && (w.Slide < 1 || w.Slide > w.Size):
		problem = "the slide is " + w.length(w.Slide) + "; it must be positive and at most the window size, " + w.length(w.Size)
	case w.Size/w.Pane() > MaxPanes:
		problem = "a window has " + strconv.FormatInt(w.Size/w.Pane(), 10) + " panes of " + w.length(w.Pane()) +
			"; the limit is " + strconv.Itoa(MaxPanes) + ", so use a larger slide that divides the size"
	case w.Offset != 0 && (w.Kind != WindowSliding || w.Offset <= -w.Slide || w.Offset >= w.Slide):
		problem = "an offset needs tumbling or sliding windows, and must be shorter than their slide"
	case min(w.Lateness, w.Early) < 0 || max(w.Lateness, w.Early) > MaxDelay:
		problem = "the allowed lateness and the early firing interval must be 0 to 10 years"
	case w.Lateness != 0 && !w.EventTime():
		problem = "allowed lateness needs event-time windows"
	case w.Early != 0 && w.Kind == WindowCount:
		problem = "count windows cannot fire early; use a sliding count window"
	default:
		return nil
	}
	return errors.New(problem)
}

func (w *Windows) length(n int64) string {
	switch {
	case w.Kind == WindowCount:
		return strconv.FormatInt(n, 10)
	case n < -MaxDelay || n > MaxDelay: // might overflow a Duration
		return strconv.FormatInt(n, 10) + "ms"
	}
	return (time.Duration(n) * time.Millisecond).String()
}

// Layout names the settings on which stored panes depend. A job's dictionary stores this text as
// the state's type, so it must not change.
func (w *Windows) Layout() string {
	text := w.Kind + " windows of " + w.length(w.Size)
	switch {
	case w.Slide != 0 && w.Slide != w.Size:
		text += " every " + w.length(w.Slide)
	case w.Kind == WindowSliding:
		text = "tumbling windows of " + w.length(w.Size)
	}
	if w.Offset != 0 {
		text += " offset by " + w.length(w.Offset)
	}
	if w.ProcessingTime {
		text = "processing-time " + text
	}
	if w.Full {
		text = "full " + text
	}
	return text
}
