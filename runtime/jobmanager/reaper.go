package jobmanager

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// tombstoneSweep is the interval between sweeps of deleted jobs.
const tombstoneSweep = time.Hour

// reaper removes the files, external state and tombstones of deleted jobs, retrying until it
// succeeds.
type reaper struct {
	config     *Config
	registry   *registry.Registry
	background *errgroup.Group

	mu      sync.Mutex
	removed []removal
}

// removal is a job that was deleted.
type removal struct {
	record *registry.Record
	files  bool // all files except the tombstone are removed
	state  bool // state in external backends is removed
}

func (p *reaper) add(r removal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removed = append(p.removed, r)
}

// sweep makes one pass over the deleted jobs, in the background.
func (p *reaper) sweep(ctx context.Context) {
	p.mu.Lock()
	removed := p.removed
	p.removed = nil
	p.mu.Unlock()
	if len(removed) == 0 {
		return
	}
	p.background.Go(func() error {
		for _, r := range removed {
			var errState, errFiles error
			if !r.state && p.config.Forget != nil {
				errState = p.config.Forget(ctx, r.record.UID)
			}
			r.state = errState == nil
			old := r.state && time.Since(r.record.DeletedAt) >= registry.TombstoneRetention
			if !r.files || old {
				errFiles = p.registry.Remove(ctx, r.record)
				r.files = errFiles == nil
			}
			if err := errors.Join(errState, errFiles); err != nil && ctx.Err() == nil {
				p.config.Log.Warn("cannot clean up a deleted job; retrying later", "job", r.record.Name, "err", err)
			}
			if !r.files || !old {
				p.add(r)
			}
		}
		return nil
	})
}
