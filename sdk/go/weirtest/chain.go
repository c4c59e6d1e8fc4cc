package weirtest

import (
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
	revision   int
}

// windowChains makes a window add only the last firing of another, as the server does.
type windowChains struct {
	revisions map[windowID]int
	lags      map[[2]string]int64 // by upstream and downstream function
}

// revise voids a window's firings so far, and returns the new revision.
func (c *windowChains) revise(id windowID) int {
	c.revisions[id]++
	return c.revisions[id]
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
	from := m.firing
	if from.forwarding == window.Provisional {
		h.chains.lags[[2]string{from.function, m.function}] = window.Lag(from.spec)
		result := *m
		result.firing = firing{}
		release := func() {
			if h.chains.revisions[from.windowID] == from.revision {
				h.queue = append(h.queue, result)
			}
		}
		h.setEventTimer(&message{function: from.function, key: from.key, release: release}, &abi.Op{Delay: window.Expiry(from.spec, from.end)})
	}
	return from.forwarding == window.Provisional || from.forwarding == window.Preview
}

// delayedBy returns m as the sender of a delayed message. An address's own timer is not part of a firing.
func delayedBy(m *message, op *abi.Op) message {
	from := *m
	if target, _, _ := strings.Cut(string(op.Target), "#"); target == m.function && string(op.Key) == m.key {
		from.firing = firing{}
	}
	return from
}
