package httpio

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
)

// explainTimeout limits how long the search for a timeout's cause delays the response.
const explainTimeout = 500 * time.Millisecond

// timedOut returns the response to a call without a reply. It asks the job which limit holds its calls,
// because the process that holds one does not know when its client gives up.
func (g *gate) timedOut(ctx context.Context, r *request, call *router.Call) response {
	var cause string
	if _, _, webhook := call.Webhook(); !webhook && !r.public { // a webhook would take the probe for an event
		answer, _ := g.sendProbe(ctx, call, call.Policy, explainTimeout) // after an error, the cause is unknown
		cause = resend.Cause(answer.Header)
	}
	if cause == "" {
		cause = "the function is still running, being retried or holding the reply, or its checkpoint has not committed; see weir jobs, " +
			"and weir workflows describe for a workflow"
	}
	return refused(refuse(http.StatusGatewayTimeout, "timed-out", "timed out waiting for a commit",
		fmt.Sprintf("no reply within %v: %s. The call may still take effect; retry with the same Idempotency-Key", g.timeout, cause)))
}

// explained adds to a refusal the limit that caused it, unless the caller is an end user.
func explained(r *request, refusal *router.Answer) *router.Problem {
	cause := resend.Cause(refusal.Header)
	if cause == "" || r.public {
		return refusal.Problem
	}
	problem := *refusal.Problem
	problem.Detail = cause + "; " + problem.Detail
	return &problem
}

// sendProbe asks the job of a call about itself, without invoking a function or waking the job.
func (g *gate) sendProbe(ctx context.Context, call *router.Call, policy string, timeout time.Duration) (router.Answer, error) {
	holder := share.Holder{Namespace: call.Namespace}
	if !g.probes.Acquire(holder, 0) {
		return router.Answer{}, access.ErrUnavailable
	}
	defer g.probes.Release(holder, 0)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return g.dispatch(ctx, &router.Call{Namespace: call.Namespace, Type: call.Type, Key: call.Key, Method: router.MethodProbe, Policy: policy})
}
