package feed

import (
	"context"
	"time"
)

// Offer is like Put, but calls waiting at every interval for as long as the queue is full.
func (q *Queue) Offer(ctx context.Context, b *Batch, interval time.Duration, waiting func()) {
	for {
		select {
		case q.batches <- b:
			Signal(q.ready)
			return
		case <-ctx.Done():
			return
		case <-time.After(interval):
			waiting()
		}
	}
}
