package model

import (
	"fmt"
	"slices"
)

// Times are in milliseconds.
const (
	// MaxDisorder is how far a payment's event time may be behind that of any earlier payment.
	MaxDisorder = 1500
	// LongestWindow is the size of the sliding windows.
	LongestWindow = 40_000

	slide      = 5000 // also the size of the tumbling windows
	sessionGap = 1000
)

type window struct {
	kind, key    string
	start, end   int64
	count, cents int64
}

// windows lists the open windows. Unlike Weir, it adds each payment directly to every window that
// contains it, without panes, timers or chaining.
type windows []window

func (ws *windows) add(p Payment) {
	start := p.At - p.At%slide
	ws.merge(window{Tumbling, p.Merchant, start, start + slide, 1, p.Cents})
	for ; start+LongestWindow > p.At; start -= slide {
		ws.merge(window{Sliding, "all", start, start + LongestWindow, 1, p.Cents})
	}
	ws.merge(window{Session, p.Account, p.At, p.At + sessionGap, 1, p.Cents})
}

func (ws *windows) merge(w window) {
	others := slices.DeleteFunc(*ws, func(o window) bool {
		touches := o.start == w.start || w.kind == Session && o.start <= w.end && w.start <= o.end
		if !touches || o.kind != w.kind || o.key != w.key {
			return false
		}
		w = window{w.kind, w.key, min(w.start, o.start), max(w.end, o.end), w.count + o.count, w.cents + o.cents}
		return true
	})
	*ws = append(others, w)
}

// expectWindows expects the windows that no payment at or after the given time can change.
func (m *Model) expectWindows(earliest int64) {
	m.windows = slices.DeleteFunc(m.windows, func(w window) bool {
		if w.end >= earliest {
			return false
		}
		m.expect(w.kind, fmt.Sprintf("%s %d..%d", w.key, w.start, w.end), fmt.Sprint(w.count, w.cents), nil)
		return true
	})
}
