package kafkaio

import (
	"context"
	"time"
)

const (
	// fetchGap is the minimum interval between fetches from a broker, unless the last was full. At
	// a low, steady rate the broker would otherwise send one response per record, which costs it
	// more than the write. It adds no latency after a pause, when a fetch is already pending.
	fetchGap = 2 * time.Millisecond
	// fullBytes is the response size that indicates a backlog, so the next fetch is immediate.
	fullBytes = 256 << 10
)

// fetchDelay has the arguments of DelayFetches.
type fetchDelay struct {
	gap   time.Duration
	until time.Time
}

// DelayFetches implements router.FetchDelayer. franz-go's consumer ignores it.
func (i *Ingress) DelayFetches(gap time.Duration, until time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if until.Before(i.delay.until) && time.Until(until) < gap { // otherwise a wait ends in time
		for _, f := range i.fetchers {
			token(f.wake)
		}
	}
	i.delay = fetchDelay{gap, until}
}

// pace waits until the next fetch is due.
func (f *fetcher) pace(ctx context.Context) error {
	for ctx.Err() == nil {
		left := time.Until(f.nextFetch())
		if left <= 0 {
			break
		}
		f.rest(ctx, left)
	}
	return ctx.Err()
}

func (f *fetcher) nextFetch() time.Time {
	next := f.sent
	if !f.full {
		next = next.Add(fetchGap)
	}
	if f.behind {
		return next
	}
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	if wait := f.in.delay.after(f.sent); wait > fetchGap {
		return f.sent.Add(wait)
	}
	return next
}

// after returns how long after a fetch the next one is due.
func (d fetchDelay) after(sent time.Time) time.Duration {
	left := d.until.Sub(sent)
	if left <= d.gap || d.gap <= 0 {
		return min(left, d.gap)
	}
	if wait := left % d.gap; wait > d.gap/4 { // the times shift a little with each call
		return wait
	}
	return d.gap
}
