// Package backoff computes exponential retry delays, and waits between tries.
package backoff

import (
	"context"
	"time"
)

// Delay returns the wait before retry n, counting from 1. It starts at first, and doubles with each
// retry up to limit. It keeps no state, because some callers store their counts in checkpoints.
func Delay(first, limit time.Duration, n int) time.Duration {
	doublings := max(n-1, 0)
	if first > limit>>doublings {
		return limit
	}
	return first << doublings
}

// Sleep waits for d or until ctx ends, and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
