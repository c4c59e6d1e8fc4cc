package weirtest

import (
	"bytes"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// windowChains holds what the rules of window.Mark need beyond a message. Marks name functions by
// their index.
type windowChains struct {
	windows   map[string]*abi.Windows
	lags      map[[2]string]int64 // by upstream and downstream function
	feeding   map[uint16]bool     // the window functions that have a lag
	tainted   map[taint]bool
	leads     map[[2]uint16]string   // by window function and relay: the window that the relay has fed
	workflows map[string]window.Mark // for the messages of tainted workflows
	passing   bool                   // the running invocation belongs to a final pass
}

// taint names the state that the previews of a window function have changed.
type taint struct {
	from, function uint16
	key            string
}

// taintOf returns the state that m can change. The keys of a function with shared state count as one.
func (h *Harness) taintOf(m *message, index int) taint {
	if slices.ContainsFunc(h.functions[index].States, func(s declared) bool { return s.broadcast() || s.operator() }) {
		return taint{m.mark.From, uint16(index), ""}
	}
	return taint{m.mark.From, uint16(index), m.key}
}

// stateKey returns the key whose state m sees. For a probe at a tainted key, it is one without state.
func (h *Harness) stateKey(m *message, index int) string {
	if m.mark.Obstacle == window.ByProbe && h.chains.tainted[h.taintOf(m, index)] {
		return "\x00probe"
	}
	return m.key
}

// account queues the report or probe for a final result that tainted state may have kept from a window.
func (h *Harness) account(m *message, v window.Verdict, by uint16) {
	next := message{function: m.function, key: m.key, abi: m.abi, mark: v.Probe(by)}
	if to := h.chains.leads[[2]uint16{v.From, by}]; v.Ends && to != "" {
		next.function, next.abi.Ext, next.mark.Stage, next.mark.Obstacle = to, nil, window.Result, window.ByEnding
	} else if len(h.chains.windows) == 1 {
		return
	}
	h.queue = append(h.queue, next)
}

func newWindowChains(all []description) windowChains {
	c := windowChains{
		windows: map[string]*abi.Windows{}, lags: map[[2]string]int64{}, feeding: map[uint16]bool{},
		tainted: map[taint]bool{}, leads: map[[2]uint16]string{}, workflows: map[string]window.Mark{},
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
	id := h.taintOf(m, index)
	in := window.Invocation{Function: id.function, Tainted: h.chains.tainted[id], Wrote: len(h.maps.undone)+len(h.maps.asked) > 0}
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
	if v.Probes {
		h.account(m, v, id.function)
	}
	return v, err
}

// follow gives m the mark for one of its ops, and reports whether to carry out that op.
func (h *Harness) follow(m *message, v *window.Verdict, op *abi.Op) (keep bool) {
	if v.Stage == window.Unmarked {
		return true
	}
	route, from := h.routeOf(op), h.functions[v.From].Type
	if route == window.ToWindow && v.Stage >= window.Preview && v.Stage < window.Final {
		h.chains.leads[[2]uint16{v.From, uint16(h.index(m.function))}] = string(op.Target)
	}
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
