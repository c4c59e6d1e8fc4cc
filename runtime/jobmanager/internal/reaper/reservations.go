package reaper

import (
	"context"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// release removes the reservations of a deleted job in the background. It does not wait for a sweep,
// because a source's disk fills meanwhile.
func (p *Reaper) release(ctx context.Context, tombstone *registry.Record) {
	if p.Reserver == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.releasing == nil {
		p.releasing = map[registry.Release]bool{}
	}
	for _, r := range tombstone.Releases {
		if p.releasing[r] {
			continue
		}
		p.releasing[r] = true
		p.Background.Go(func() error {
			if p.retryRelease(ctx, r) {
				p.mu.Lock()
				defer p.mu.Unlock()
				delete(p.releasing, r)
			}
			return nil
		})
	}
}

// retryRelease returns false if ctx ends first.
func (p *Reaper) retryRelease(ctx context.Context, r registry.Release) bool {
	for n := 1; ; n++ {
		switch err := p.Reserver.Release(ctx, r.Reservation, nil); {
		case err == nil:
			return true
		case ctx.Err() != nil:
			return false
		case time.Since(r.Since) >= registry.ReleaseLimit:
			p.Log.Error("cannot release the source of a deleted job; giving up", "job", r.Job, "ingress", r.Ingress.ID, "err", err)
			return true
		default:
			p.Log.Warn("cannot release the source of a deleted job; retrying", "job", r.Job, "ingress", r.Ingress.ID, "err", err)
		}
		if !backoff.Sleep(ctx, backoff.Delay(time.Second, 5*time.Minute, n)) {
			return false
		}
	}
}

// Unreleased returns the remaining reservations of deleted jobs with a name. A new job of that name
// must record them, because its record replaces the tombstone.
func (p *Reaper) Unreleased(job string) (left []registry.Release) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for r := range p.releasing {
		if r.Job == job {
			left = append(left, r)
		}
	}
	return left
}
