package kafkaio

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/router"
)

// resumeWait limits how long the first record after idleness waits for current metadata. After
// that, it continues with the old metadata, as it would during any outage.
const resumeWait = time.Second

// activity lets an egress stop refreshing its topics while nothing is written.
type activity struct {
	used         atomic.Bool                   // since refresh last cleared it
	stale        atomic.Pointer[chan struct{}] // set while idle; closed after the next refresh
	wanted       chan struct{}                 // capacity 1: ends the idleness
	checkpointed chan struct{}                 // capacity 1: a lane's cookie was requested
}

// use must precede the handling of a record. If the egress is idle, it waits for a metadata
// refresh, so that the record gets the current partitions and limits.
func (a *activity) use() {
	if !a.used.Load() {
		a.used.Store(true)
	}
	if stale := a.stale.Load(); stale != nil {
		a.resume(stale)
	}
}

func (a *activity) resume(stale *chan struct{}) {
	token(a.wanted)
	select {
	case <-*stale:
	case <-time.After(resumeWait):
		a.stale.CompareAndSwap(stale, nil)
	}
}

// refreshed releases the callers of use.
func (a *activity) refreshed() {
	if stale := a.stale.Swap(nil); stale != nil {
		close(*stale)
	}
}

// awaitLook waits until the next regular refresh is due. If the egress is unused by then, it
// releases the client, and waits until it is needed again.
func (e *Egress) awaitLook(ctx context.Context) error {
	a := &e.activity
	if err := e.pause(ctx, router.DiscoveryInterval-idleAfter); err != nil {
		return err
	}
	a.used.Store(false)
	if err := e.pause(ctx, idleAfter); err != nil || a.used.Load() {
		return err
	}
	takeToken(a.wanted)
	takeToken(a.checkpointed)
	a.stale.Store(new(make(chan struct{})))
	e.release()
	defer e.hold()
	e.suspend()
	// A job that takes checkpoints without output still needs the marker ends for its cookies.
	var checkpointed chan struct{}
	for due := time.After(markerEndInterval); ; {
		select {
		case <-due:
			if !e.cfg.Embedded {
				checkpointed = a.checkpointed
			}
		case <-checkpointed:
			return nil
		case <-a.wanted:
			return nil
		case err := <-e.watch.Refused:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// pause waits for d, unless ctx ends or the cluster refuses the credentials.
func (e *Egress) pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case err := <-e.watch.Refused:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// use opens the clients of a lane and its egress for one operation, which must end with the
// returned function.
func (l *Lane) use() (end func()) {
	e := l.e
	e.activity.use()
	e.hold()
	l.hold()
	return func() {
		l.release()
		e.release()
	}
}
