package jobmanager

import (
	"context"
	"errors"
	"log/slog"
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
	forget     func(ctx context.Context, uid string) error // removes external state; optional
	log        *slog.Logger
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
			if !r.state && p.forget != nil {
				errState = p.forget(ctx, r.record.UID)
			}
			r.state = errState == nil
			old := r.state && time.Since(r.record.DeletedAt) >= registry.TombstoneRetention
			if !r.files || old {
				errFiles = p.registry.Remove(ctx, r.record)
				r.files = errFiles == nil
			}
			if err := errors.Join(errState, errFiles); err != nil && ctx.Err() == nil {
				p.log.Warn("cannot clean up a deleted job; retrying later", "job", r.record.Name, "err", err)
			}
			if !r.files || !old {
				p.add(r)
			}
		}
		return nil
	})
}

// schedule leaves a deleted job to the next sweep.
func (p *reaper) schedule(r *registry.Record) { p.add(removal{record: r}) }

// remove deletes the files of a job whose tombstone is durable. Sweeps remove the rest.
func (p *reaper) remove(ctx context.Context, r *registry.Record) {
	err := p.registry.Remove(ctx, r)
	if err != nil {
		p.log.Warn("cannot remove the files of a deleted job; retrying later", "job", r.Name, "err", err)
	}
	p.add(removal{record: r, files: err == nil})
	if p.forget != nil { // in the background, because the backend may be down
		p.sweep(ctx)
	}
}
