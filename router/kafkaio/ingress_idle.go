package kafkaio

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/router"
)

// errIdle ends a session of an ingress that has nothing to read.
var errIdle = errors.New("the ingress is idle")

// supervise ends a session after a permanent error, or when the ingress has become idle.
func (i *Ingress) supervise(ctx context.Context) error {
	var check <-chan time.Time
	if i.watcher != nil {
		ticker := time.NewTicker(idleAfter)
		defer ticker.Stop()
		check = ticker.C
	}
	for {
		select {
		case err := <-i.watch.Refused:
			return err
		case err := <-i.failed:
			return err
		case <-ctx.Done():
			return nil
		case <-check:
			if _, idle := i.idlePositions(); !takeToken(i.used) && idle {
				return errIdle
			}
		}
	}
}

// idlePositions returns where the partitions continue, if the ingress has nothing to do except wait
// for records or partitions to appear.
func (i *Ingress) idlePositions() (positions []router.Position, idle bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.discovered || len(i.queue)+len(i.surveys)+len(i.deleted) > 0 {
		return nil, false
	}
	for _, src := range i.sources {
		if !src.caughtUp() || src.unproved || src.failures > 0 || !src.missingSince.IsZero() || i.fetchProblem(src) != nil {
			return nil, false
		}
		at := src.start
		at.Offset = src.at.offset
		positions = append(positions, at)
	}
	return positions, true
}

// awaitWork closes the client between two sessions, and lets the shared watcher wait instead. The
// watcher only decides when the next session starts. That session reads from the positions of the
// ingress, and finds and reports any error itself.
func (i *Ingress) awaitWork(ctx context.Context) {
	positions, idle := i.idlePositions() // a response may have arrived while the session ended
	if !idle {
		return
	}
	w := newOffsetWatch(i.rules, positions, i.owns)
	i.watcher.add(w)
	defer i.watcher.remove(w)
	i.idleWatch.Store(w)
	defer i.idleWatch.Store(nil)
	i.suspend()
	select {
	case <-w.result:
	case <-i.used:
	case <-ctx.Done():
	}
}

// takeToken takes the token of a channel of capacity 1, and reports whether there was one.
func takeToken(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
