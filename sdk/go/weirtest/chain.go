package weirtest

import (
	"bytes"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// windowChains holds what the rules of window.Mark need beyond a message. Marks name functions by
// their index.
type windowChains struct {
	windows   map[string]*abi.Windows
	lags      map[[2]string]int64    // by upstream and downstream function
	feeding   map[uint16]bool        // the window functions that have a lag
	tainted   map[[2]uint16]bool     // by window function and tainted function
	workflows map[string]window.Mark // for the messages of tainted workflows
	passing   bool                   // the running invocation belongs to a final pass
}

func newWindowChains(all []description) windowChains {
	c := windowChains{
		windows: map[string]*abi.Windows{}, lags: map[[2]string]int64{}, feeding: map[uint16]bool{},
		tainted: map[[2]uint16]bool{}, workflows: map[string]window.Mark{},
	}
	for _, f := range all {
		for _, s := range f.States {
			if s.Windows != nil {
				c.windows[f.Type] = s.Windows
			}
		}
	}
	return c
}

// limit lowers a function's next watermark so that it waits for the allowed lateness of upstream ones.
func (c *windowChains) limit(clock *eventClock, upstream []string, function string, limit int64) int64 {
	for _, from := range upstream {
		lag, waits := c.lags[[2]string{from, function}]
		if spec := c.windows[from]; spec != nil && spec.Final && spec.Lateness > 0 {
			lag, waits = window.Lag(spec), true
		}
		if waits && clock.watermark(from) < abi.EndOfTime {
			limit = min(limit, clock.watermark(from)-lag)
		}
	}
	return limit
}

// fire turns a timer into the message for a firing, and reports whether that is needed. It queues the
// message for the final callback.
func (h *Harness) fire(m *message, spec *abi.Windows, f window.Firing) bool {
	id, once, alone := uint16(h.index(m.function)), h.edition.CountsFiringsOnce(), len(h.chains.windows) == 1
	m.abi.Type, m.abi.Time, m.mark = nil, f.Time(), window.MarkOf(id, spec, once, &f)
	if alone && m.mark.Stage == window.PassPreview {
		m.mark = m.mark.Obstructed(window.ByItself, id)
	}
	timing := f.Timing
	if spec.Final && f.Last(spec) {
		final := *m
		f.Timing = window.Cleanup
		final.abi.Value, final.mark = f.AppendJSON(nil), window.Mark{Stage: window.Final, From: id}
		h.queue = append(h.queue, final)
	}
	f.Timing = timing % window.Cleanup // a pass is on time
	m.abi.Value = f.AppendJSON(nil)
	return timing != window.Cleanup || once && !alone
}

// decide returns the verdict for the result of an invocation.
func (h *Harness) decide(m *message, index int, r abi.Result) (window.Verdict, error) {
	id := [2]uint16{m.mark.From, uint16(index)}
	in := window.Invocation{Function: id[1], Tainted: h.chains.tainted[id], Wrote: len(h.maps.undone)+len(h.maps.asked) > 0}
	for s := new(abi.StateWrite); r.NextState(s); {
		old, present := h.Bytes(m.function, m.key, h.functions[index].States[s.Index].Name)
		in.Wrote = in.Wrote || present == s.Delete || present && !bytes.Equal(old, s.Value)
	}
	for op := new(abi.Op); r.NextOp(op); {
		in.Routes |= 1 << h.routeOf(op)
	}
	v, err := m.mark.Decide(in)
	if v.Taints {
		h.chains.tainted[id] = true
	}
	return v, err
}

// follow gives m the mark for one of its ops, and reports whether to carry out that op.
func (h *Harness) follow(m *message, v *window.Verdict, op *abi.Op) (keep bool) {
	if v.Stage == window.Unmarked {
		return true
	}
	route, from := h.routeOf(op), h.functions[v.From].Type
	if route == window.ToWindow && (v.Stage == window.PassPreview || v.Stage == window.Pass) {
		lag := window.Lag(h.chains.windows[from])
		h.chains.lags[[2]string{from, string(op.Target)}], h.chains.lags[[2]string{from, m.function}] = lag, lag
		h.chains.feeding[v.From] = true
	}
	m.mark, keep = v.Follow(op, route, uint16(h.index(m.function)))
	return keep
}

func (h *Harness) routeOf(op *abi.Op) window.Route {
	function, _, _ := strings.Cut(string(op.Target), "#")
	switch {
	case h.chains.windows[string(op.Target)] != nil:
		return window.RouteOf(op, window.ToWindow)
	case h.isWorkflow(function):
		return window.RouteOf(op, window.ToWorkflow)
	}
	return window.RouteOf(op, window.ToFunction)
}

// enterWorkflow taints a workflow that receives a firing that is not final.
func (h *Harness) enterWorkflow(m *message) {
	if m.event == nil && (m.mark.Stage.Previews() || m.mark.Obstacle != window.NoObstacle) {
		h.chains.workflows[m.function] = window.Mark{Stage: window.Final, From: m.mark.From}.Obstructed(window.ByWorkflow, uint16(h.index(m.function)))
	}
}
