package dispatch

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// findWebhook finds a webhook in the current version of a job, and returns the job's committed loads.
func (d *Dispatcher) findWebhook(namespace, name, id string) (_ *functions.Job, _ *functions.Webhook, loads checkpoint.Loads) {
	h := d.Jobs.InNamespace(namespace, name)
	if h == nil {
		h = d.Handovers.named(namespace, name)
	}
	if h == nil {
		return nil, nil, nil
	}
	job := h.Spec()
	if m := h.LatestManifest(); m != nil {
		loads = loading.Resume(m.Loads, job)
	}
	for i := range job.Webhooks {
		if job.Webhooks[i].ID == id {
			return job, &job.Webhooks[i], loads
		}
	}
	return nil, nil, nil
}

// submitWebhook verifies a request and forwards its event. The JobManager does this because it also
// knows the jobs that are asleep, which a forged request must not wake. Verification reads secrets
// and evaluates expressions, so it stays off the dispatcher's goroutine.
func (d *Dispatcher) submitWebhook(request router.Call, name, id string, respond func(router.Answer)) {
	job, spec, loads := d.findWebhook(request.Namespace, name, id)
	if request.Anonymous && (spec == nil || spec.Unsigned) {
		respond(status.Rejection(status.Unauthenticated, "unauthenticated", "not authenticated",
			"send the header Authorization: Bearer TOKEN; only a deployed webhook with a secret needs no token"))
		return
	}
	if spec == nil || d.Webhook == nil {
		respond(status.Rejection(status.NotFound, "not-found", "no such webhook",
			fmt.Sprintf("namespace %.200q has no job %.200q with webhook %.200q", request.Namespace, name, id)))
		return
	}
	respond = d.loggingRefusals(request.Namespace, name, spec.ID, respond)
	if cause := functions.Ext(request.Ext, router.TagRefused); cause != nil { // the listener has already responded
		title, detail, _ := strings.Cut(string(cause), ": ")
		respond(status.Rejection(status.Malformed, "bad-request", title, detail))
		return
	}
	// The caller reuses its buffers if it times out.
	request.Body, request.Header, request.Ext = bytes.Clone(request.Body), bytes.Clone(request.Header), bytes.Clone(request.Ext)
	queued := d.webhooks.submit(job.Namespace, func() {
		switch call, problem := d.Webhook(job, spec, &request); {
		case problem != nil && call != nil:
			d.keepEvent(call, router.Answer{Status: problem.Status, Problem: problem}, respond)
		case problem != nil:
			respond(router.Answer{Status: problem.Status, Problem: problem})
		case call == nil:
			respond(status.Success(status.Accepted))
		case call.ReadOnly: // the response to a handshake
			answer := status.Success(status.OK)
			for name, value := range functions.HTTPHeaders(call.Header) {
				answer.Header = append(answer.Header, [2]string{string(name), string(value)})
			}
			respond(answer)
		default:
			if refused := loading.Refusal(loads, job.InputsAfter[id]); refused != nil {
				respond(*refused)
				return
			}
			if call.Policy = router.Trusted; spec.Handler != "" { // Call.Handler could not be internal
				call.Ext = abi.AppendHeader(call.Ext, abi.HeaderHandler, spec.Handler)
			}
			d.submit(call, d.keepingRefused(spec, *call, respond))
		}
	})
	if !queued {
		respond(status.Rejection(status.Unavailable, "overloaded", "too many webhook requests", "the request was not accepted: try again"))
	}
}

// keepEvent submits the call that makes a dead letter, and sends the refusal after its commit.
func (d *Dispatcher) keepEvent(letter *router.Call, refusal router.Answer, respond func(router.Answer)) {
	letter.Policy = router.Trusted
	d.submit(letter, func(kept router.Answer) {
		refusal.Epoch = kept.Epoch // without one, the refusal is logged
		respond(refusal)
	})
}

// keepingRefused extends respond to make a dead letter of a signed event that its target refuses.
func (d *Dispatcher) keepingRefused(spec *functions.Webhook, event router.Call, respond func(router.Answer)) func(router.Answer) {
	return func(a router.Answer) {
		if spec.Unsigned || !refusedByTarget(&a) {
			respond(a)
			return
		}
		cause := fmt.Appendf(nil, "%s: %.1000s", a.Problem.Title, a.Problem.Detail)
		event.Ext = functions.AppendExt(slices.Clip(event.Ext), router.TagRefused, cause)
		if !d.webhooks.submit(event.Namespace, func() { d.keepEvent(&event, a, respond) }) {
			a.Epoch = 0 // so that it is logged
			respond(a)
		}
	}
}

// refusedByTarget reports whether a running job has refused an event without an effect or a dead
// letter. A replayed problem does not count, because it may be the late result of an accepted event.
func refusedByTarget(a *router.Answer) bool {
	if a.Problem == nil || a.Replayed {
		return false
	}
	kind := a.Problem.Type
	return kind == "bad-body" || kind == "request-rejected" || strings.HasPrefix(kind, "workflow-")
}

// loggingRefusals extends respond to log the refusals that no task has recorded, because some senders
// never retry. It omits those after which the listener tries again; the listener reports the last.
func (d *Dispatcher) loggingRefusals(namespace, job, webhook string, respond func(router.Answer)) func(router.Answer) {
	h := d.Jobs.InNamespace(namespace, job)
	return func(a router.Answer) {
		if p := a.Problem; h != nil && p != nil && a.Epoch == 0 && !a.AwaitsSuccessor && resend.OutcomeOf(p.Type) == resend.Final {
			d.LogRefusal(h, fmt.Sprintf("webhook %s refused a request: %s: %.300s", webhook, p.Title, p.Detail))
		}
		respond(a)
	}
}

// Limits for the webhook requests of one namespace. An expression can take tens of megabytes, so
// most requests wait.
const (
	maxWebhooksPending = 256
	maxWebhooksRunning = 4
)

// webhookQueues keeps the webhook requests of one namespace from crowding out those of another. The
// zero value is ready for use.
type webhookQueues struct {
	mu          sync.Mutex
	byNamespace map[string]*webhookQueue
}

type webhookQueue struct {
	pending int // guarded by webhookQueues.mu
	running chan struct{}
}

// submit runs work on another goroutine. It returns false if the namespace's queue is full.
func (w *webhookQueues) submit(namespace string, work func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byNamespace == nil {
		w.byNamespace = map[string]*webhookQueue{}
	}
	q := w.byNamespace[namespace]
	if q == nil {
		q = &webhookQueue{running: make(chan struct{}, maxWebhooksRunning)}
		w.byNamespace[namespace] = q
	}
	if q.pending == maxWebhooksPending {
		return false
	}
	q.pending++
	go func() {
		q.running <- struct{}{}
		work()
		<-q.running
		w.mu.Lock()
		defer w.mu.Unlock()
		if q.pending--; q.pending == 0 {
			delete(w.byNamespace, namespace)
		}
	}()
	return true
}
