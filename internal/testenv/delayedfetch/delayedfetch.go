// Package delayedfetch makes an in-memory ingress delay its fetches, as Kafka's does.
package delayedfetch

import (
	"context"
	"sync"
	"time"

	"github.com/weir-run/weir/router"
)

// Ingress implements router.FetchDelayer. After it has caught up, it returns no record for the gap.
type Ingress struct {
	router.Ingress
	delayed func()
	ready   chan struct{}

	mu       sync.Mutex // guards what follows
	gap      time.Duration
	until    time.Time
	fetching bool      // the last Poll returned records
	caughtUp time.Time // when the last such series ended
	timer    *time.Timer
}

// Wrap returns an ingress that calls delayed whenever it delays a Poll.
func Wrap(in router.Ingress, delayed func()) *Ingress {
	i := &Ingress{Ingress: in, delayed: delayed, ready: make(chan struct{}, 1)}
	i.timer = time.AfterFunc(time.Hour, i.signal)
	i.timer.Stop()
	return i
}

// Unwrap returns the wrapped ingress.
func (i *Ingress) Unwrap() router.Ingress { return i.Ingress }

// Ready implements router.Ingress.
func (i *Ingress) Ready() <-chan struct{} { return i.ready }

func (i *Ingress) signal() {
	select {
	case i.ready <- struct{}{}:
	default:
	}
}

// Run implements router.Ingress.
func (i *Ingress) Run(ctx context.Context) error {
	ended := make(chan error, 1)
	go func() { ended <- i.Ingress.Run(ctx) }()
	defer i.timer.Stop()
	for {
		select {
		case <-i.Ingress.Ready():
			i.signal()
		case err := <-ended:
			return err
		}
	}
}

// DelayFetches implements router.FetchDelayer.
func (i *Ingress) DelayFetches(gap time.Duration, until time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.gap, i.until = gap, until
	if i.timer.Stop() {
		i.timer.Reset(i.left())
	}
}

func (i *Ingress) left() time.Duration {
	return min(time.Until(i.caughtUp.Add(i.gap)), time.Until(i.until))
}

// Poll implements router.Ingress.
func (i *Ingress) Poll(limit int) *router.Fetch {
	i.mu.Lock()
	defer i.mu.Unlock()
	if left := i.left(); left > 0 && !i.fetching {
		i.timer.Reset(left)
		i.delayed()
		return nil
	}
	fetch := i.Ingress.Poll(limit)
	if fetch == nil && i.fetching {
		i.caughtUp = time.Now()
	}
	i.fetching = fetch != nil
	return fetch
}
