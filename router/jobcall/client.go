// Package jobcall delivers the calls of a service that names a job. They travel like requests, over
// the connections between the cluster's processes.
//
// The caller stores a call until it has the result, and the callee stores the result until the caller
// releases it. The caller can therefore repeat a call after any delay without a second effect. The
// callee reports at once if the result is still pending, so a long wait occupies no connection.
//
// A new job of the callee's name lacks those results. A call therefore names the UID of its callee, and
// any other job runs nothing; see router.WrongCallee.
package jobcall

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
)

// Limits for a namespace's releases. One that is dropped or lost costs only the storage of its response.
const (
	maxQueuedReleases  = 1 << 14
	concurrentReleases = 16
	releaseTimeout     = 5 * time.Second
)

// Client sends the service calls of one TaskManager. It is safe for concurrent use.
type Client struct {
	// Dispatch must be set before the first call. It must reach jobs that have no task in this process.
	Dispatch router.Dispatch

	external router.CallService
	queued   *share.Pool  // the releases that have no sender yet
	releases chan release // has room for all of them
}

type release struct {
	caller share.Holder
	call   *router.Call
}

// New returns a Client that passes the calls of services with a URL to external.
func New(external router.CallService) *Client {
	return &Client{external: external, queued: share.NewPool(maxQueuedReleases, 0), releases: make(chan release, 2*maxQueuedReleases)}
}

// Run sends releases until ctx ends. Each calling namespace has its own senders, so that a callee that
// does not respond delays no other namespace.
func (c *Client) Run(ctx context.Context) error {
	var senders sync.WaitGroup
	defer senders.Wait()
	lines, sending, sent := map[share.Holder][]*router.Call{}, map[share.Holder]int{}, make(chan share.Holder)
	for {
		var caller share.Holder
		select {
		case r := <-c.releases:
			caller = r.caller
			lines[caller] = append(lines[caller], r.call)
		case caller = <-sent:
			sending[caller]--
		case <-ctx.Done():
			return nil
		}
		if line := lines[caller]; len(line) > 0 && sending[caller] < concurrentReleases {
			call := line[0]
			line[0], lines[caller] = nil, line[1:]
			sending[caller]++
			c.queued.Release(caller, 0)
			senders.Go(func() {
				_, _ = c.dispatch(ctx, call, releaseTimeout) // see maxQueuedReleases
				select {
				case sent <- caller:
				case <-ctx.Done():
				}
			})
		} else if sending[caller] == 0 {
			delete(lines, caller)
			delete(sending, caller)
		}
	}
}

// Call implements router.CallService.
func (c *Client) Call(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	var none router.ServiceResponse
	switch {
	case r.Service.Job == "":
		return c.external(ctx, r)
	case r.Method == router.MethodRelease:
		c.release(*r)
		return none, nil
	}
	call, err := newCall(r)
	if err != nil {
		return router.ServiceResponse{Unsent: true}, err
	}
	var carrier telemetry.Carrier
	for name, value := range functions.HTTPHeaders(call.Header) {
		carrier.Add(string(name), value)
	}
	if trace, ok := carrier.Context(true); ok { // the callee's tracer decides about baggage
		call.Ext = append(trace.Append(nil, time.Now().UnixMicro()), call.Ext...)
	}
	call.Ext = functions.AppendExt(call.Ext, tags.Callee, []byte(r.Callee))
	if r.Era != "" {
		call.Ext = functions.AppendExt(call.Ext, tags.Era, []byte(r.Era))
	}
	answer, err := c.dispatch(ctx, call, r.Timeout())
	if err != nil {
		return none, fmt.Errorf("job %s has not responded within %v (%w)", r.Service.Job, r.Timeout(), router.ErrWaiting)
	}
	return responseOf(r, &answer)
}

func (c *Client) dispatch(ctx context.Context, call *router.Call, timeout time.Duration) (router.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.Dispatch(ctx, call)
}

func (c *Client) release(r router.ServiceRequest) {
	keepFor := r.Body
	r.Method, r.Body = http.MethodPost, nil
	call, err := newCall(&r)
	if err != nil {
		return // the call was never sent
	}
	call.Ext = functions.AppendExt(nil, router.TagRelease, keepFor)
	if caller := (share.Holder{Namespace: r.Namespace}); c.queued.Acquire(caller, 0) {
		c.releases <- release{caller, call}
	}
}

func newCall(r *router.ServiceRequest) (*router.Call, error) {
	call, problem := httpio.ParseCall(r)
	switch {
	case call.Handler == "" && r.Method != http.MethodPost: // a default handler may treat a DELETE as a POST
		return nil, fmt.Errorf("%s needs a path with a handler, like /shop/cart/KEY/HANDLER (%w)", r.Method, router.ErrPermanent)
	case problem != nil:
		return nil, fmt.Errorf("path %.100q: %s; write it like /shop/cart/KEY or /shop/cart/KEY/HANDLER (%w)", r.Path, problem.Title, router.ErrPermanent)
	}
	parties := router.JobCall{Namespace: r.Namespace, Caller: qualified.Name(r.Job)}
	call.Namespace, parties.Callee = r.Service.Callee(r.Namespace)
	call.Policy = parties.Policy()
	// The key omits the caller, which may move to another name or namespace with its pending calls.
	// Functions cannot choose or guess it.
	call.Idempotency = router.JobPrefix + r.IdempotencyKey
	// An end user cannot have these claims, because a token's issuer is a URL. Names need no escaping.
	call.Claims = fmt.Sprintf(`{"iss":"weir","sub":"job:%s/%s","namespace":"%[1]s","job":"%[2]s"}`, parties.Namespace, parties.Caller)
	return &call, nil
}

func responseOf(r *router.ServiceRequest, answer *router.Answer) (response router.ServiceResponse, err error) {
	response.Status = answer.Status
	switch p := answer.Problem; {
	case p == nil && int64(len(answer.Body)) > r.MaxResponse():
		err = fmt.Errorf("the response is larger than %d bytes; raise the service's maxResponse (%w)", r.MaxResponse(), router.ErrPermanent)
	case p == nil:
		response.Header, response.Body = answer.Header, answer.Body
	case p.Type == router.ProblemWrongCallee:
		return router.ServiceResponse{Unsent: true}, router.WrongCallee{UID: p.Detail}
	case temporary(p.Type):
		response.Unsent = !mayHaveRun(p.Type)
		err = fmt.Errorf("job %s: %s (%w)", r.Service.Job, p.Title, router.ErrWaiting)
	case p.Type == router.ProblemCallRefused || p.Type == "not-found" || p.Type == "method-not-allowed":
		response.Unsent = true
		err = fmt.Errorf("%s (%w)", p.Detail, router.ErrPermanent)
	default:
		response.Header = [][2]string{{"content-type", "application/problem+json"}}
		response.Body, err = json.Marshal(p)
	}
	return response, err
}

// mayHaveRun reports whether a call with a temporary problem may have taken effect.
func mayHaveRun(problemType string) bool {
	return problemType == router.ProblemPending || problemType == "timed-out" || resend.OutcomeOf(problemType) == resend.InDoubt
}

// temporary reports whether a problem means that the call has no result yet. The status cannot show
// that, because a function may fail with any status.
func temporary(problemType string) bool {
	switch problemType {
	case router.ProblemPending, router.ProblemPolicyChanged, "function-not-running", "job-at-rest", "job-loading",
		"overloaded", "quota-used-up", "dead-letters-full", "timed-out":
		return true
	}
	return resend.OutcomeOf(problemType) != resend.Final
}
