package apiclient

import (
	"cmp"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/router"
)

// quietRetries is how long retries continue without a warning.
const quietRetries = 2 * time.Second

// failover is the state of a client that retries requests.
type failover struct {
	// reached is set once the server has responded. Until then, a connection failure probably means
	// a wrong address, which the user should see at once.
	reached atomic.Bool
}

// RetryFailovers makes the client retry a request for up to resend.Limit while the server restarts
// or the leader changes, unless that could apply it twice. Call it before the first request.
func (c *Client) RetryFailovers() { c.failover = &failover{} }

// send returns the successful response to a request, after any retries.
func (c *Client) send(request *http.Request) (*http.Response, error) {
	response, outcome, err := c.sendOnce(request)
	if request.Body != nil && request.GetBody == nil {
		return response, err
	}
	var inDoubt error
	began, warned := time.Now(), false
	for outcome.Allows(resend.Idempotent(request.Method, hasKey(request))) {
		if outcome == resend.InDoubt {
			inDoubt = err
		}
		if !resend.Pause(request.Context(), began, resend.Limit) {
			return nil, cmp.Or(inDoubt, err)
		}
		if !warned && c.Warn != nil && time.Since(began) > quietRetries {
			c.Warn("retrying: " + err.Error())
			warned = true
		}
		request = request.Clone(request.Context())
		if request.Body != nil {
			if request.Body, err = request.GetBody(); err != nil {
				return nil, err
			}
		}
		response, outcome, err = c.sendOnce(request)
	}
	return response, err
}

func (c *Client) sendOnce(request *http.Request) (*http.Response, resend.Outcome, error) {
	response, err := c.http.Do(request)
	if err != nil {
		return nil, c.failover.afterError(request, err), c.unreachable(request.Context(), err)
	}
	if warnings := response.Header.Values("Weir-Warning"); len(warnings) > 0 && c.Warn != nil {
		c.Warn(warnings...)
	}
	for _, text := range response.Header.Values("Weir-Notice") {
		if c.Notice != nil {
			c.Notice(text)
		}
	}
	if response.StatusCode < http.StatusBadRequest {
		return response, c.failover.afterResponse(request, nil), nil
	}
	defer response.Body.Close() // it was only read
	err = problemOf(response)
	if fromFunction(response) { // it has run, whatever its reply looks like
		return nil, resend.Final, err
	}
	return nil, c.failover.afterResponse(request, err), err
}

// afterResponse classifies a response, whose error is nil if it is a success. f may be nil.
func (f *failover) afterResponse(request *http.Request, err error) resend.Outcome {
	if f == nil {
		return resend.Final
	}
	f.reached.Store(true)
	p, ok := errors.AsType[*router.Problem](err)
	if !ok {
		return resend.Final
	}
	// Commands also report these two after part of their work, or for lasting causes.
	if (p.Type == "job-not-running" || p.Type == "unreachable") && !hasKey(request) {
		return resend.Final
	}
	if p.Type == "not-leader" && p.Title != resend.StandbyTitle {
		return resend.InDoubt
	}
	return resend.OutcomeOf(p.Type)
}

// afterError classifies a request that got no response. f may be nil.
func (f *failover) afterError(request *http.Request, err error) resend.Outcome {
	network, failed := errors.AsType[*net.OpError](err)
	if f == nil || request.Context().Err() != nil || !failed && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return resend.Final
	}
	outcome := resend.InDoubt
	if failed && network.Op == "dial" {
		outcome = resend.NotApplied
	} else if hasKey(request) { // an invocation is usually its command's first request
		f.reached.Store(true)
	}
	if !f.reached.Load() {
		return resend.Final
	}
	return outcome
}

func hasKey(request *http.Request) bool { return request.Header.Get("Idempotency-Key") != "" }
