package weirtest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/window"
)

// web holds the settings, held replies and pending service calls of a Harness.
type web struct {
	settings []setting
	config   map[string]string
	holds    []hold
	calls    []*ServiceCall
}

type setting struct {
	Name     string
	Optional bool
}

type hold struct {
	address weir.Address
	token   string
	outcome *Outcome
}

// SetConfig sets a value of the config section in module.yaml. It takes precedence over [Harness.Load].
func (h *Harness) SetConfig(name, value string) {
	if h.web.config == nil {
		h.web.config = map[string]string{}
	}
	h.web.config[name] = value
}

func (h *Harness) setting(name string, out []byte) int {
	value, ok := h.web.config[name]
	if !ok {
		value, ok = h.project.job.Config[name]
	}
	if ok {
		copy(out, value)
		return len(value)
	}
	if slices.Contains(h.web.settings, setting{Name: name}) {
		h.t.Fatalf("weirtest: setting %q is required; set it with SetConfig", name)
	}
	return abi.MapAbsent
}

// ServiceCall is a call to a service that waits for its result.
type ServiceCall struct {
	From                       weir.Address
	Service, Method, Path, Tag string
	Headers                    []Header // with lower-case names
	Value

	harness *Harness
	handler string
	whole   bool             // a function made it without Stream
	parts   int              // delivered so far
	mark    window.Mark      // of the firing that caused the call
	time    int64            // event time of that cause
	cause   []byte           // see message.cause
	resolve func(abi.Record) // replaces handler in a workflow's call
	step    uint32           // of a workflow
}

// Calls returns the service calls that have no result yet, oldest first.
func (h *Harness) Calls() []*ServiceCall { return slices.Clone(h.web.calls) }

// Respond delivers the service's final response, and then all resulting messages.
func (c *ServiceCall) Respond(status int, body any, headers ...Header) *Outcome {
	c.harness.t.Helper()
	return c.finish(status, body, headers)
}

// Fail delivers the result of a call whose attempts all went unanswered, so that its outcome is
// unknown. After Part, it breaks off the response.
func (c *ServiceCall) Fail(cause string) *Outcome {
	c.harness.t.Helper()
	if c.parts > 0 {
		return c.finish(200, nil, []Header{{abi.HeaderError, cause}})
	}
	return c.finish(0, nil, []Header{{abi.HeaderError, cause}, unknownHeader})
}

// Part delivers the next part of a streamed response with status 200. Finish it with End or Fail.
func (c *ServiceCall) Part(body any, headers ...Header) *Outcome {
	c.harness.t.Helper()
	if c.whole {
		c.harness.t.Fatalf("weirtest: the call %s %s does not set Stream; use Respond", c.Method, c.Path)
	}
	return c.finish(200, body, append([]Header{moreHeader}, headers...))
}

// End completes a streamed response.
func (c *ServiceCall) End() *Outcome {
	c.harness.t.Helper()
	return c.finish(200, nil, nil)
}

var moreHeader, unknownHeader = Header{abi.HeaderMore, "1"}, Header{abi.HeaderUnknown, "1"}

func (c *ServiceCall) finish(status int, body any, headers []Header) *Outcome {
	c.harness.t.Helper()
	headers = c.advance(headers)
	if c.resolve != nil {
		return c.finishStep(status, body, headers)
	}
	return c.harness.run(new(c.result(status, body, headers)))
}

// advance counts a part or removes the call, and adds the part's number to the result's headers.
func (c *ServiceCall) advance(headers []Header) []Header {
	h := c.harness
	h.t.Helper()
	at := slices.Index(h.web.calls, c)
	if at < 0 {
		h.t.Fatalf("weirtest: the call %s %s already has a result", c.Method, c.Path)
	}
	if !slices.Contains(headers, moreHeader) {
		h.web.calls = slices.Delete(h.web.calls, at, at+1)
		if c.parts == 0 {
			return headers
		}
	}
	c.parts++
	return append([]Header{{abi.HeaderPart, strconv.Itoa(c.parts - 1)}}, headers...)
}

func (c *ServiceCall) result(status int, body any, headers []Header) message {
	h := c.harness
	h.t.Helper()
	ext := appendHeaders(nil, []Header{{abi.HeaderStatus, strconv.Itoa(status)}, {abi.HeaderTag, c.Tag}})
	for _, header := range headers {
		ext = abi.AppendHeader(ext, strings.ToLower(header.Name), header.Value)
	}
	m := h.input(c.From.Type+"#"+c.handler, c.From.Key, abi.KindSend, "", body, ext)
	if c.mark.Stage > window.Repeated {
		m.mark, m.abi.Time = c.mark, c.time
	}
	if slices.ContainsFunc(h.functions, func(f description) bool { return h.order(f.Type) != nil }) {
		m.abi.Time, m.abi.SenderType, m.abi.SenderKey, m.cause = c.time, []byte(c.From.Type), []byte(c.From.Key), c.cause
	}
	return m
}

func (h *Harness) cancelCalls(from weir.Address, service, tag string) {
	h.t.Helper()
	for _, c := range h.Calls() {
		if c.From == from && c.Service == service && c.Tag == tag {
			headers := []Header{{abi.HeaderError, "the call was cancelled"}}
			if c.parts == 0 {
				headers = append(headers, unknownHeader)
			}
			m := c.result(abi.StatusCancelled, nil, c.advance(headers))
			m.root = nil
			h.queue = append(h.queue, m)
		}
	}
}

// DeliverTo is like [Harness.Deliver] for one target of an ingress or schedule in module.yaml, such
// as "shop/order#paid".
func (h *Harness) DeliverTo(target, topic, key string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.call(target, key, abi.KindIngress, "", value, h.appendSource(appendHeaders(nil, headers), topic))
}

// route splits a target such as "shop/order#get?full=1", and adds its handler and query to ext. It
// fails the test if the handler does not accept that kind of message.
func (h *Harness) route(target string, kind uint8, ext []byte) (function string, _ []byte) {
	h.t.Helper()
	target, query, _ := strings.Cut(target, "?")
	function, handler, named := strings.Cut(target, "#")
	if query != "" {
		ext = abi.AppendHeader(ext, abi.HeaderQuery, query)
	}
	if !named || h.index(function) < 0 {
		return function, ext
	}
	switch access := h.access(function, handler); {
	case access == "":
		h.t.Fatalf("weirtest: %s has no handler %q", function, handler)
	case access == abi.AccessInternal && kind == abi.KindRequest:
		h.t.Fatalf("weirtest: %s is internal and accepts no requests", target)
	case access == abi.AccessRead && kind != abi.KindRequest:
		h.t.Fatalf("weirtest: %s is read-only and accepts only requests", target)
	case kind == abi.KindIngress:
		return function, abi.AppendForHandler(nil, ext, handler)
	}
	return function, abi.AppendHeader(ext, abi.HeaderHandler, handler)
}

func (h *Harness) access(function, handler string) string {
	if h.isWorkflow(function) {
		return workflowAccess(handler)
	}
	for _, other := range h.functions[h.index(function)].Handlers {
		if other.Name == handler {
			return other.Access
		}
	}
	return ""
}

// applyReadOnly applies the result of a read-only handler, and reports whether m was for one.
func (h *Harness) applyReadOnly(m *message, f *description, r *abi.Result) bool {
	h.t.Helper()
	handler := string(abi.PseudoHeader(m.abi.Ext, abi.HeaderHandler))
	if h.access(m.function, handler) != abi.AccessRead {
		return false
	}
	renews := slices.ContainsFunc(f.States, func(s declared) bool { return s.mapped() && s.Expires.After == "use" })
	effects := r.NextState(new(abi.StateWrite)) && len(f.Moves) == 0 || len(h.maps.undone) > h.maps.moved && !renews || len(h.maps.asked) > 0
	for op := new(abi.Op); r.NextOp(op); {
		effects = effects || op.Kind != abi.Reply && op.Kind != abi.Respond
		h.expandList(op)
		m.root.respond(op)
	}
	h.maps.undo()
	if effects {
		h.t.Fatalf("weirtest: %s#%s is read-only, but has effects other than its response", m.function, handler)
	}
	return true
}

// applyHTTP applies an op that responds to a request or calls a service.
func (h *Harness) applyHTTP(m *message, op *abi.Op) {
	h.t.Helper()
	from := weir.Address{Type: m.function, Key: m.key}
	if op.Kind == abi.Request {
		h.checkDeclared(m.function, "service", op.Target, h.project.job.Services)
	}
	switch {
	case op.Kind == abi.Request && abi.PseudoHeader(op.Ext, abi.HeaderCancel) != nil:
		h.cancelCalls(from, string(op.Target), string(abi.PseudoHeader(op.Ext, abi.HeaderTag)))
	case op.Kind == abi.Request:
		h.route(m.function+"#"+string(op.Topic), abi.KindSend, nil)
		var result message
		h.inheritOrder(m, &result, abi.Send)
		h.web.calls = append(h.web.calls, &ServiceCall{
			From: from, Service: string(op.Target), Method: string(op.Type), Path: string(op.Key), Value: Value{op.Value},
			whole: abi.PseudoHeader(op.Ext, abi.HeaderStream) == nil,
			Tag:   string(abi.PseudoHeader(op.Ext, abi.HeaderTag)), Headers: httpHeaders(op), harness: h, handler: string(op.Topic),
			mark: m.mark, time: m.abi.Time, cause: result.cause,
		})
	case abi.PseudoHeader(op.Ext, abi.HeaderFollow) != nil:
		h.t.Fatalf("weirtest: %s: only a read-only handler can follow a list", m.function)
	case op.Kind == abi.Complete:
		h.web.holds = slices.DeleteFunc(h.web.holds, func(held hold) bool {
			if held.address == from && held.token == string(op.Topic) {
				held.outcome.respond(op)
			}
			return !held.outcome.Held
		})
	case m.root == nil:
	case op.Kind != abi.Hold:
		m.root.respond(op)
	case m.abi.Kind == abi.KindRequest || m.caller != "":
		m.root.Held, m.root.Status = true, 0
		h.web.holds = append(h.web.holds, hold{from, string(op.Topic), m.root})
	}
}

func (o *Outcome) respond(op *abi.Op) {
	o.Replied, o.Held, o.Status, o.Headers, o.Value = true, false, 200, httpHeaders(op), Value{op.Value}
	if status, err := strconv.Atoi(string(abi.PseudoHeader(op.Ext, abi.HeaderStatus))); err == nil {
		o.Status = status
	}
}

func httpHeaders(op *abi.Op) (headers []Header) {
	for _, h := range record(op).Headers {
		if !strings.HasPrefix(h.Name, ":") {
			headers = append(headers, Header{strings.ToLower(h.Name), h.Value})
		}
	}
	return headers
}
