package modulecache

import (
	"context"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	// evictAfter is how long a TaskManager keeps a module that no task there has used, with some 20 MB of its code: a version that is taken back is so within a day.
	evictAfter = 24 * time.Hour
	// evictEvery is how often it looks for such.
	evictEvery = time.Hour
	// On a short disk, it keeps such a module for shortAfter.
	shortAfter = time.Minute
	// evictPause is the least time between two passes.
	evictPause = 5 * time.Second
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
			e.evict(ctx, func() error { return e.Cache.store.Evict(ctx, e.Cache.inUse(), now.Add(-evictAfter)) })
		case <-e.Cache.grown:
			e.evict(ctx, func() error { return e.Cache.dropCopies(ctx) })
			backoff.Sleep(ctx, evictPause)
		}
	}
}

// evict ends with ctx, also when a mount hangs that it looks at: the process is about to end then.
func (e Evictor) evict(ctx context.Context, pass func() error) {
	done := make(chan error, 1)
	go func() { done <- pass() }()
	select {
	case err := <-done:
		if err != nil {
			e.Cache.log.Warn("cannot evict unused modules", "err", err)
		}
	case <-ctx.Done():
	}
}

// dropCopies follows the leader's evictions. On a short disk, it also drops the other modules that no
// task here uses, which the cluster's storage can give again.
func (c *Cache) dropCopies(ctx context.Context) error {
	loaded := map[string]bool{}
	c.mu.Lock()
	for key := range c.loaded {
		loaded[key.digest] = true
	}
	c.mu.Unlock()
	dropped, err := c.store.DropCollected(ctx, loaded)
	if len(dropped) > 0 {
		c.engine.Evict(dropped, nil)
	}
	if err == nil && c.short.Swap(false) {
		err = c.store.Evict(ctx, c.inUse(), time.Now().Add(-shortAfter))
	}
	return err
}

// Compiled returns the compiled code, for the collector of the store.
func (c *Cache) Compiled() deploy.CompiledCode { return c.engine }

// DiskShort asks the Evictor or the store's collector to make room. It does not block.
func (c *Cache) DiskShort() {
	c.short.Store(true)
	c.wakeEvictor()
	c.store.DiskShort()
}

func (c *Cache) wakeEvictor() {
	select {
	case c.grown <- struct{}{}:
	default:
	}
}
