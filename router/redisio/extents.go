package redisio

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/feed"
)

// endsInterval is how often a stream's end is read under backpressure.
const endsInterval = time.Second

// Extents implements router.Measurer.
func (in *Ingress) Extents() (extents []router.Extent) {
	for _, s := range in.streams {
		if start, end := s.start.Load(), s.end.Load(); start != nil {
			extents = append(extents, router.Extent{Start: s.position(*start), StartTime: s.startTime.Load(), Readable: end, Written: end})
		}
	}
	return extents
}

// CaughtUp reports whether Poll has returned all known entries of a stream, which tells an idle
// stream from one that is waiting for its turn. Call it from the task's goroutine.
func (in *Ingress) CaughtUp(p router.Partition) bool {
	for _, s := range in.streams {
		if polled, ok := in.initial[s.topic]; ok && s.partition == p {
			return polled.next >= s.end.Load()
		}
	}
	return false
}

// Pause implements router.Pauser.
func (in *Ingress) Pause(p router.Partition, paused bool) {
	for _, s := range in.streams {
		if s.partition == p {
			s.paused.Store(paused)
			feed.Signal(s.resumed)
		}
	}
}

// put queues a batch, and keeps the stream's extent current while it is paused or waits for room.
func (s *stream) put(ctx context.Context, client *redis.Client, queue *feed.Queue, batch *feed.Batch) {
	s.end.Store(batch.HighWater)
	if len(batch.Records) > 0 {
		s.startTime.CompareAndSwap(0, batch.Records[0].Time)
	}
	measure := func() {
		if info, err := client.XInfoStream(ctx, s.partition.Topic).Result(); err == nil { // the next fetch reports errors
			s.end.Store(info.EntriesAdded)
		}
	}
	for s.paused.Load() && ctx.Err() == nil {
		select {
		case <-s.resumed:
		case <-ctx.Done():
		case <-time.After(endsInterval):
			measure()
		}
	}
	queue.Offer(ctx, batch, endsInterval, measure)
}
