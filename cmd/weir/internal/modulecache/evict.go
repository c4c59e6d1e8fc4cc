package modulecache

import (
	"context"
	"time"
)

const (
	// evictAfter is how long a TaskManager keeps a module that no task there has used, with some 20 MB of its code: a version that is taken back is so within a day.
	evictAfter = 24 * time.Hour
	// evictEvery is how often it looks for such.
	evictEvery = time.Hour
)

// Evictor keeps the data directory of a TaskManager from growing with each deployment.
type Evictor struct {
	Cache *Cache
}

// Run evicts modules until ctx is done. It waits before the first pass, so that tasks can return to
// a restarted process.
func (e Evictor) Run(ctx context.Context) error {
	ticker := time.NewTicker(evictEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-ticker.C:
			e.evict(ctx, now)
		}
	}
}

// evict ends with ctx, also when a mount hangs that it looks at: the process is about to end then.
func (e Evictor) evict(ctx context.Context, now time.Time) {
	done := make(chan error, 1)
	go func() { done <- e.Cache.store.Evict(ctx, e.Cache.inUse(), now.Add(-evictAfter)) }()
	select {
	case err := <-done:
		if err != nil {
			e.Cache.log.Warn("cannot evict unused modules", "err", err)
		}
	case <-ctx.Done():
	}
}
