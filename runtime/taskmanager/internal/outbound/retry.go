package outbound

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/httptime"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

// maxRetryAfter limits how long a service can postpone a call.
const maxRetryAfter = 24 * time.Hour

// maxEarlierBytes limits the body of an earlierResponse.
const maxEarlierBytes = 4 << 10

// earlierResponse is the last response that led to a retry, in case no later attempt gets one.
type earlierResponse struct {
	Status int    `json:"status"`
	Body   []byte `json:"body,omitempty"`
}

// record counts an attempt, sets LastError if it failed, and decides whether and when to retry.
// service is nil if the job no longer declares it.
func (c *call) record(r *attempt, service *functions.Service, edition abi.Edition, now int64) (wait time.Duration, retry bool) {
	c.Refused = !c.inDoubt() && !r.leavesDoubt(edition)
	c.Attempts++
	if c.Waiting {
		c.Waiting, c.LastError = false, ""
	}
	switch {
	case r.err != nil:
		c.LastError = output.Truncate(r.err.Error())
	case service != nil && slices.Contains(service.RetryOn, r.response.Status),
		service != nil && service.Job == "" && r.response.Status == http.StatusConflict && c.inDoubt(): // a job waits instead
		c.LastError = "status " + strconv.Itoa(r.response.Status)
	default:
		c.LastError = ""
		return 0, false
	}
	if c.NoRetry || c.isClientRetry() || service == nil || c.Attempts >= service.Retry.Attempts || errors.Is(r.err, router.ErrPermanent) {
		return 0, false
	}
	return max(retryDelay(service.Retry, c.Attempts), retryAfter(r.response.Header, time.UnixMilli(now))), true
}

// retryDelay doubles with each attempt. Up to 20% of jitter spreads the calls that failed together.
func retryDelay(policy functions.Retry, attempts int) time.Duration {
	wait := backoff.Delay(policy.Backoff, policy.MaxBackoff, attempts)
	return wait - rand.N(wait/5+1)
}

// retryAfter returns the delay in a Retry-After header, given in seconds or as a date, or 0.
func retryAfter(header [][2]string, now time.Time) time.Duration {
	for _, h := range header {
		if h[0] != "retry-after" {
			continue
		}
		if wait, ok := httptime.RetryAfter(h[1], now); ok {
			return min(wait, maxRetryAfter)
		}
	}
	return 0
}
