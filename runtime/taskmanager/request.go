package taskmanager

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/sdk/abi"
)

// checkPolicy returns the response to a call that was not admitted under the policy of p, or nil.
func (g *gateway) checkPolicy(p *plan.Plan, call *router.Call) *router.Answer {
	answer := g.policy.Intercept(p.Job, call)
	if answer != nil && call.Method == router.MethodProbe {
		answer.Header = resend.CauseHeader(g.delayCause(call))
	}
	return answer
}

// delayCause names the limit that delays the replies of a running job, or returns "".
func (g *gateway) delayCause(call *router.Call) string {
	if over := g.tenant.Exhausted(time.Now().UnixMilli()); over != "" {
		return fmt.Sprintf("namespace %s has exceeded its quota of %s (see weir quota %[1]s)", call.Namespace, over)
	}
	if tasks := g.tasks(); len(tasks) > 0 {
		if delayed := tasks[0].worker.delayedClusters(); len(delayed) > 0 {
			return "the job's output is delayed: " + delayOf(delayed[0].Egress)
		}
	}
	return ""
}

// killsOrphan reports whether an operator ends a run of a workflow that p, which may be nil, no longer has.
func killsOrphan(p *plan.Plan, call *router.Call) bool {
	if p == nil || call.Handler != functions.WorkflowKill || call.Policy != router.Trusted {
		return false
	}
	id, known := p.IDs[call.Type]
	return known && p.Functions[id].HasRuns && p.Functions[id].Access(call.Handler) == ""
}

// checkHandler returns the refusal for a request that names no public handler, or nil.
func checkHandler(p *plan.Plan, f *plan.Function, call *router.Call) *router.Answer {
	switch access := f.Access(call.Handler); {
	case access == abi.AccessRead && call.Method != "":
		return new(refusal(http.StatusMethodNotAllowed, "method-not-allowed", "method not allowed",
			fmt.Sprintf("handler %s of %s is read-only; use GET or POST", call.Handler, f.Name)))
	case call.Handler == "" || access == abi.AccessRead:
	case f.Workflow != nil && call.Handler == functions.WorkflowResult:
	case p.MayHaveHandler(f, call.Key, call.Handler):
	case f.Remote():
		return new(refusal(http.StatusNotFound, "not-found", "no such handler",
			fmt.Sprintf("a remote function has named handlers only with protocol: weir. If %.255q is part of the key, encode / as %%2F", call.Handler)))
	case access != abi.AccessWrite:
		return new(refusal(http.StatusNotFound, "not-found", "no such handler",
			fmt.Sprintf("%s has no handler %.255q for requests; it has %v. If this is part of the key, encode / as %%2F", f.Name, call.Handler, f.PublicHandlers())))
	case call.ReadOnly:
		return new(refusal(http.StatusMethodNotAllowed, "method-not-allowed", "method not allowed",
			fmt.Sprintf("handler %s of %s is not read-only; use POST", call.Handler, f.Name)))
	}
	return nil
}

// acceptTyped in Accept asks the SDKs to send a string reply as text/plain. Otherwise it has no type,
// and a client cannot distinguish "123" from 123. Unlike Prefer, Accept causes no CORS preflight.
const acceptTyped = "application/vnd.weir.typed"

// addRequest adds a request's handler, query and allowed headers to its message.
func addRequest(m *functions.Message, p *plan.Plan, call *router.Call) *functions.Message {
	if call.Redrive {
		restoreCaller(m, p)
	}
	if call.Handler != "" {
		m.Ext = abi.AppendHeader(m.Ext, abi.HeaderHandler, call.Handler)
		f := &p.Functions[m.Target]
		if f.Remote() {
			m.Ext = abi.AppendHeader(m.Ext, remote.HeaderPublic, "1")
		}
		if f.Access(call.Handler) == abi.AccessRead || f.Remote() && call.ReadOnly {
			m.Ext = functions.AppendExt(m.Ext, functions.TagReadOnly, nil)
		}
	}
	if call.Query != "" {
		m.Ext = abi.AppendHeader(m.Ext, abi.HeaderQuery, call.Query)
	}
	if call.Method != "" {
		m.Ext = abi.AppendHeader(m.Ext, abi.HeaderMethod, call.Method)
	}
	if call.Claims != "" {
		m.Ext = abi.AppendHeader(m.Ext, abi.HeaderClaims, call.Claims)
	}
	if call.Async {
		m.Ext = functions.AppendExt(m.Ext, functions.TagAsync, nil)
	}
	for name, value := range functions.HTTPHeaders(call.Header) {
		if string(name) == "accept" && bytes.Contains(value, []byte(acceptTyped)) {
			m.Ext = abi.AppendHeader(m.Ext, ":typed", "1")
		}
		if slices.Contains(p.Job.HTTP.RequestHeaders, string(name)) {
			m.Ext = functions.AppendHeader(m.Ext, name, value)
		}
	}
	return m
}

// admit queues a message from the gateway. A repeat of an erased request gets its response instead,
// because a checkpoint of the queue would store the purged body again.
func (t *task) admit(m *functions.Message) {
	if taken, err := t.takeNotice(m); taken {
		if err != nil {
			t.worker.fail(err)
		}
		return
	}
	replayed := inputlog.AcceptedAt(m) != 0
	if !replayed && functions.Ext(m.Ext, functions.TagRedrive) == nil && functions.Ext(m.Ext, router.TagRelease) == nil {
		t.work.requests++
	}
	if t.hasErasures || t.scope.Plan.Functions[m.Target].HasRuns { // a run does not look for the marker of a dropped start
		answer, err := t.state.ErasedAnswer(m)
		if err != nil {
			t.worker.fail(err)
			return
		}
		if answer != nil && (t.hasErasures || answer.Problem != nil) {
			t.output.Reply(m, *answer)
			return
		}
	}
	if t.refusesInput(m) {
		return
	}
	t.keeper.KeepRequest(m)
	if t.jammed() && !replayed {
		t.queue.AppendReady(m)
		return
	}
	t.queue.AppendAwaited(m, int(share.Capacity(t.scope.Plan.Job, callLimit)))
}

// serveReadOnly runs a request for a read-only handler.
func (t *task) serveReadOnly(m *functions.Message) error {
	if f := &t.scope.Plan.Functions[m.Target]; f.Remote() && f.Module >= 0 {
		return t.executor.Remote.Read(m)
	}
	response, err := t.executor.RunReadOnly(m)
	if err != nil {
		return err
	}
	answer, err := response.Whole(effects.MaxSentBytes)
	if err == nil {
		t.inspector.RespondToRead(m, answer)
	}
	return err
}

// invocationFuel approximates the host's work for one invocation.
const invocationFuel = 1000

// expedite lets requests overtake a backlog. It leaves the order alone in a shadow, whose forks must
// run the same messages in the same order.
func (t *task) expedite() {
	if t.scope.Plan.Shadow == nil {
		t.queue.Expedite(t.scope.Stats.Fuel.Load() + invocationFuel*t.scope.Stats.Invocations.Load())
	}
}
