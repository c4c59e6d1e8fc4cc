package abi

import (
	"errors"
	"strconv"
	"time"
)

// FeatureWindows is the feature of a module that has window functions.
const FeatureWindows = "windows"

// FeatureWindowFinal is the feature of a module that sets [Windows.Final].
const FeatureWindowFinal = "window-final"

// The internal handlers that every window function declares.
const (
	HandlerFire = "fire" // receives {"start", "end", "timing", "parts"} as JSON
	HandlerLate = "late" // receives the messages whose windows have all expired
)

// HandlerMerge is an optional internal handler of aggregating sessions. It receives a JSON array of
// two accumulators, and writes their combination to the window state.
const HandlerMerge = "window-merge"

// Kinds of windows. A tumbling window is a sliding or count window whose slide equals its size.
const (
	WindowSliding  = "sliding"
	WindowSession  = "session"
	WindowCount    = "count"
	WindowCalendar = "calendar"
)

// MaxPanes limits the panes of a sliding window, because each firing reads them all.
const MaxPanes = 10_000

// Windows describes how the host groups a function's messages. Lengths are in milliseconds, or in
// messages for count windows. The size and slide of calendar windows are in their Unit.
type Windows struct {
	Kind           string `json:"kind"`
	Size           int64  `json:"size"` // of a session: its gap
	Slide          int64  `json:"slide,omitempty"`
	Offset         int64  `json:"offset,omitempty"`
	Lateness       int64  `json:"lateness,omitempty"`
	Early          int64  `json:"early,omitempty"` // interval of early firings, in processing time
	ProcessingTime bool   `json:"processingTime,omitempty"`
	Full           bool   `json:"full,omitempty"` // keep the messages instead of an accumulator

	Unit        string `json:"unit,omitempty"`        // of calendar windows: day, week, month, quarter or year
	Zone        string `json:"zone,omitempty"`        // of calendar windows: an IANA name
	HandlesLate bool   `json:"handlesLate,omitempty"` // the late handler is the user's
	Final       bool   `json:"final,omitempty"`       // the fire handler also gets timing 3, when a window expires
}

// Delay returns how far the watermark must be past a window's last millisecond to fire it. A
// session waits for its end, because a message at that time still joins it. w may be nil.
func (w *Windows) Delay() int64 {
	if w != nil && w.Kind == WindowSession && !w.ProcessingTime {
		return 1
	}
	return 0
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
	problem := w.calendarProblem()
	switch {
	case problem != "":
	case w.Kind != WindowSliding && w.Kind != WindowSession && w.Kind != WindowCount && w.Kind != WindowCalendar:
		problem = "the window kind must be sliding, session, count or calendar"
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
	case w.Offset != 0 && w.Kind != WindowCalendar && (w.Kind != WindowSliding || w.Offset <= -w.Slide || w.Offset >= w.Slide):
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
	case w.Kind == WindowCalendar && n == 1:
		return "1 " + w.Unit
	case w.Kind == WindowCalendar:
		return strconv.FormatInt(n, 10) + " " + w.Unit + "s"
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
		text += " offset by " + (time.Duration(w.Offset) * time.Millisecond).String()
	}
	if w.Zone != "" {
		text += " in " + w.Zone
	}
	if w.ProcessingTime {
		text = "processing-time " + text
	}
	if w.Full {
		text = "full " + text
	}
	return text
}
