package kubeapi

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// busy responds with 429 until a time.
type busy struct {
	until      time.Time
	retryAfter string
	requests   int
}

func (b *busy) RoundTrip(*http.Request) (*http.Response, error) {
	b.requests++
	if time.Now().Before(b.until) {
		return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {b.retryAfter}}, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func TestRetryAfterIsAwaitedOrReturned(t *testing.T) {
	for _, c := range []struct {
		header   string
		requests int
		fails    bool
		returned time.Duration
	}{{"2", 3, false, 0}, {"60", 1, true, time.Minute}, {"", 1, true, 0}, {"-1", 1, true, 0}} {
		synctest.Test(t, func(t *testing.T) {
			server := &busy{until: time.Now().Add(3 * time.Second), retryAfter: c.header}
			err := (&Client{Transport: server}).Get(t.Context(), Pods, "a", nil)
			if server.requests != c.requests || (err != nil) != c.fails || RetryAfter(err) != c.returned {
				t.Errorf("Retry-After %q: %d requests, then %v and a wait of %v", c.header, server.requests, err, RetryAfter(err))
			}
		})
	}
}
