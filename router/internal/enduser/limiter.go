package enduser

import (
	"maps"
	"sync"
	"time"
)

// maxBuckets bounds the callers that a limiter tracks. Beyond it, a random caller gets a full bucket,
// which is better than refusing all new callers.
const maxBuckets = 1 << 17

// limiter keeps a token bucket per caller, as the time at which it will be full again.
type limiter[K comparable] struct {
	cost, period time.Duration
	started      time.Time

	mu      sync.Mutex
	fullAt  map[K]time.Duration // since started
	sweptAt time.Duration
}

func newLimiter[K comparable](requests int, period time.Duration) *limiter[K] {
	return &limiter[K]{cost: period / time.Duration(max(requests, 1)), period: period, started: time.Now(), fullAt: map[K]time.Duration{}}
}

// take counts a request and returns 0, or returns how long the caller must wait.
func (l *limiter[K]) take(caller K) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Since(l.started)
	if now-l.sweptAt > time.Minute {
		l.sweptAt = now
		maps.DeleteFunc(l.fullAt, func(_ K, at time.Duration) bool { return at <= now })
	}
	at, known := l.fullAt[caller]
	at = max(at, now) + l.cost
	if wait := at - now - l.period; wait > 0 {
		return wait
	}
	if !known && len(l.fullAt) >= maxBuckets {
		for other := range l.fullAt {
			delete(l.fullAt, other)
			break
		}
	}
	l.fullAt[caller] = at
	return 0
}
