package feed

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
)

// Retry pauses an ingress while a server is unavailable, and keeps the cause for the job's status.
type Retry struct {
	Ingress string
	Log     *slog.Logger
	cause   atomic.Value // string
}

// Do calls try until it succeeds. It returns false if ctx ends first.
func (r *Retry) Do(ctx context.Context, try func() error) bool {
	for n := 1; ; n++ {
		err := try()
		switch {
		case ctx.Err() != nil:
			return false
		case err == nil && n == 1:
			return true
		case err == nil:
			r.cause.Store("")
			r.Log.Info("ingress resumed", "ingress", r.Ingress)
			return true
		case n == 1:
			r.Log.Warn("ingress paused; retrying", "ingress", r.Ingress, "err", err)
		}
		r.cause.Store(fmt.Sprintf("ingress %s is paused: %v", r.Ingress, err))
		if !backoff.Sleep(ctx, backoff.Delay(minBackoff, maxBackoff, n)) {
			return false
		}
	}
}

// Cause returns why the ingress is paused, or "". Any goroutine may call it.
func (r *Retry) Cause() string {
	cause, _ := r.cause.Load().(string)
	return cause
}
