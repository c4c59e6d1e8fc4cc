package weirtest

import (
	"bytes"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// windowID names one window of an address.
type windowID struct {
	function, key string
	end           int64
}

// firing is the cause of a message. The zero value stands for any other cause.
type firing struct {
	windowID
	spec       *abi.Windows
	forwarding window.Forwarding
	timing     window.Action
	revision   int
	contents   string
	stored     bool // a handler on the message's way has written state
}

// lane is the way from one window to a window function.
type lane struct {
	windowID
	target string
}

// windowChains makes a window add the final result of another once, as the server does.
type windowChains struct {
	firings  int
	contents map[windowID]string // whose messages count
	latest   map[lane]int        // the revision that has arrived last
	added    map[lane]bool
	lags     map[[2]string]int64 // by upstream and downstream function
}

func newWindowChains() windowChains {
	return windowChains{contents: map[windowID]string{}, latest: map[lane]int{}, added: map[lane]bool{}, lags: map[[2]string]int64{}}
}

// begin returns the cause for the messages of a new firing.
func (c *windowChains) begin(m *message, spec *abi.Windows, edition abi.Edition, f *window.Firing) firing {
	c.firings++
	from := firing{
		windowID: windowID{m.function, m.key, f.End}, spec: spec, forwarding: window.ForwardingOf(spec, edition, f.Timing),
		timing: f.Timing, revision: c.firings, contents: string(bytes.Join(f.Parts, []byte(","))),
	}
	if f.Timing == window.OnTime {
		c.contents[from.windowID] = from.contents
	}
	return from
}

// noteOp makes a late firing count as soon as its handler sends something.
func (c *windowChains) noteOp(m *message, op *abi.Op) {
	if window.Sends(op) && m.firing.timing == window.Late && string(abi.PseudoHeader(m.abi.Ext, abi.HeaderHandler)) == abi.HandlerFire {
		c.contents[m.firing.windowID] = m.firing.contents
	}
}

// limit lowers a function's next watermark so that it waits for the allowed lateness of upstream ones.
func (c *windowChains) limit(clock *eventClock, upstream []string, function string, limit int64) int64 {
	for _, from := range upstream {
		if lag, ok := c.lags[[2]string{from, function}]; ok && clock.watermark(from) < abi.EndOfTime {
			limit = min(limit, clock.watermark(from)-lag)
		}
	}
	return limit
}

// withhold reports whether a window must not add a message now. A provisional one returns when the
// window that caused it expires.
func (h *Harness) withhold(m *message) bool {
	c, from, result := &h.chains, m.firing, *m
	if from.forwarding != window.Provisional {
		return false
	}
	way := lane{from.windowID, m.function}
	if from.timing == window.Early && !from.stored {
		return true
	}
	if from.spec.Lateness > 0 {
		c.lags[[2]string{from.function, m.function}] = window.Lag(from.spec)
	}
	if !c.added[way] {
		c.latest[way] = max(c.latest[way], from.revision)
	}
	result.firing = firing{}
	release := func() {
		if c.latest[way] == from.revision && c.contents[from.windowID] == from.contents {
			c.added[way], h.queue = true, append(h.queue, result)
		}
	}
	h.atExpiry(&from, func() { h.atExpiry(&from, release) }) // after a firing that is due at the same time
	return true
}

// atExpiry calls do when the window of a firing expires.
func (h *Harness) atExpiry(from *firing, do func()) {
	m := &message{function: from.function, key: from.key, release: do}
	if from.spec.EventTime() {
		h.setEventTimer(m, &abi.Op{Delay: window.Expiry(from.spec, from.end)})
	} else {
		h.delay(m, &abi.Op{Type: []byte(windowTimerType), Delay: max(from.end-h.now.UnixMilli(), 0)})
	}
}

// delayedBy returns m as the sender of a delayed message. An address's own timer is not part of a firing.
func delayedBy(m *message, op *abi.Op) message {
	from := *m
	if target, _, _ := strings.Cut(string(op.Target), "#"); target == m.function && string(op.Key) == m.key {
		from.firing = firing{}
	}
	return from
}
