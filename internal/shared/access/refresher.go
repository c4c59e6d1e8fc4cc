package access

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// maxRefreshWaiters limits the requests that unknown credentials can keep waiting.
const maxRefreshWaiters = 1024

// refresher reloads something on demand, at a limited rate. Callers wait for the next reload and
// share it, so a credential that was issued a moment ago is never refused as unknown.
type refresher struct {
	reload            func(context.Context) error
	interval, timeout time.Duration

	waiters atomic.Int32
	started atomic.Uint64 // number of reloads

	turn *semaphore.Weighted // guards the fields below
	next time.Time
	err  error // of the last reload
}

func newRefresher(interval, timeout time.Duration, reload func(context.Context) error) *refresher {
	return &refresher{reload: reload, interval: interval, timeout: timeout, turn: semaphore.NewWeighted(1)}
}

// refresh returns the result of a reload that started after the call.
func (r *refresher) refresh(ctx context.Context) error {
	before := r.started.Load()
	defer r.waiters.Add(-1)
	if r.waiters.Add(1) > maxRefreshWaiters {
		return errors.New("too many requests are waiting")
	}
	if err := r.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.turn.Release(1)
	if r.started.Load() > before {
		return r.err
	}
	time.Sleep(time.Until(r.next))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout) // others need the result
	defer cancel()
	r.started.Add(1)
	r.err = r.reload(ctx)
	r.next = time.Now().Add(r.interval)
	return r.err
}
