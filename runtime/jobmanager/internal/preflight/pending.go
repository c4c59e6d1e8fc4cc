package preflight

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/abi"
)

// pending samples the messages that wait for functions whose code changes: timers, delayed and queued
// messages, the starts of workflows, and the results of service calls.
type pending struct {
	current, next map[functions.TypeName]*function
	nextJob       *functions.Job
	// removesReceiver is set if a handler is gone. Its messages may be rare, so all keys are searched.
	removesReceiver bool

	limit   int
	samples map[receiver]*sample
	partial bool // some messages were not seen
}

// receiver is a handler. gone is as in sample.
type receiver struct {
	function      functions.TypeName
	handler, gone string
}

func newPending(c *Change, m *statequery.Snapshot) *pending {
	p := &pending{current: checkedFunctions(c.Current), next: checkedFunctions(c.Next), nextJob: c.Next, samples: map[receiver]*sample{}}
	_, p.limit = effort(c, m.Manifest)
	for name, f := range p.current {
		for _, h := range append([]functions.HandlerSpec{{}}, f.Handlers...) {
			p.removesReceiver = p.removesReceiver || f.rejects(h.Name, false) == "" && p.next[name].rejects(h.Name, false) != ""
		}
	}
	return p
}

// rejects says why a function, which may be nil, cannot receive a message or request for a handler,
// or returns "".
func (f *function) rejects(handler string, request bool) string {
	if f == nil {
		return "removes the function"
	}
	at := slices.IndexFunc(f.Handlers, func(h functions.HandlerSpec) bool { return h.Name == handler })
	switch {
	case f.Step:
		return "makes the function a step"
	case f.Workflow != nil && (handler == "" || functions.WorkflowAccess(handler) != ""):
	case handler == "" && f.NamedOnly, handler != "" && at < 0:
		return "removes the handler"
	case at >= 0 && f.Handlers[at].Access == abi.AccessRead && !request:
		return "makes the handler read-only"
	}
	return ""
}

// addDelayed offers a timer, a delayed or waiting message, or a service call.
func (p *pending) addDelayed(e *stored.Entry) {
	m := &e.Delayed.Message
	switch e.Kind {
	case stored.Timer, stored.Waiting:
		var sent functions.Message
		e.Delayed.Unwrap(&sent)
		p.addMessage(e.Delayed.Target, &sent)
	case stored.ServiceCall:
		if call, err := e.Delayed.Call(); err == nil {
			p.add(e.Delayed.Target, call.Handler, m, false)
		}
	}
}

// addQueued offers the messages in the tasks' queues.
func (p *pending) addQueued(ctx context.Context, state *statequery.Snapshot) error {
	whole, err := state.Queued(ctx, scanBytes, func(m *functions.Message) {
		invokes := m.Kind == functions.KindSend || m.Kind == functions.KindIngress || m.Kind == functions.KindRequest
		if invokes && int(m.Target) < len(state.Dictionary.Functions) {
			p.addMessage(state.Dictionary.Functions[m.Target], m)
		}
	})
	p.partial = p.partial || !whole
	return err
}

func (p *pending) addMessage(target functions.TypeName, m *functions.Message) {
	// A handler takes a call's result undecoded, and a tombstone has no value.
	decoded := abi.PseudoHeader(m.Ext, abi.HeaderStatus) == nil && functions.Ext(m.Ext, functions.TagTombstone) == nil
	p.add(target, string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)), m, decoded)
}

func (p *pending) add(target functions.TypeName, handler string, m *functions.Message, decoded bool) {
	key := m.Key
	if t, id := functions.UserAddress(target, key); (p.current[t].described() || p.next[t].described()) && !undescribed(p.nextJob, t) {
		target, key = t, id
	}
	before, f, request := p.current[target], p.next[target], m.Kind == functions.KindRequest
	if len(key) < len(m.Key) && !f.described() { // a module does not get the messages for a remote function
		f = nil
	}
	if sameCode(before, f) || before.isWorkflow() && !startsRun(handler, m) { // checkRuns covers the runs
		return
	}
	r := receiver{target, handler, f.rejects(handler, request)}
	switch {
	case r.gone != "" && before.rejects(handler, request) == "":
		f = before
	case r.gone != "" || !decoded || f.isWorkflow() && handler != "" || f.module.Remote():
		return
	}
	if p.samples[r] == nil {
		p.samples[r] = &sample{function: f, handler: handler, gone: r.gone, limit: p.limit, starts: p.startsRuns(target)}
	}
	p.samples[r].add(keyedValue{key, m.Value, functions.Ext(m.Ext, functions.TagType), m.Kind != functions.KindSend})
}

// startsRuns reports whether a function is a workflow in either version.
func (p *pending) startsRuns(name functions.TypeName) bool {
	return p.current[name].isWorkflow() || p.next[name].isWorkflow()
}

func (p *pending) sorted() []*sample {
	return slices.SortedFunc(maps.Values(p.samples), func(a, b *sample) int {
		return cmp.Or(strings.Compare(a.subject(), b.subject()), strings.Compare(a.gone, b.gone))
	})
}
