package kafkaio

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// endsInterval is how often an ingress with unread records lists the end offsets.
const endsInterval = time.Second

// Values in a ListOffsets request.
const (
	readUncommitted = 0
	latestOffset    = -1
)

// Extents implements router.Measurer.
func (i *Ingress) Extents() []router.Extent {
	i.mu.Lock()
	defer i.mu.Unlock()
	extents := make([]router.Extent, 0, len(i.sources))
	for _, src := range i.sources {
		e := router.Extent{Start: src.start, StartTime: src.startTime.Load()}
		if !src.deleted {
			e.Readable = min(src.seenEnd.Load()-1, src.limit())
			e.Written = max(e.Readable, min(src.written, src.limit()))
		}
		extents = append(extents, e)
	}
	return extents
}

// endWatcher asks the brokers for the end offsets of an ingress's partitions.
type endWatcher struct{ in *Ingress }

// run keeps the extents current while the task is behind, because fetching then stops or
// slows down. An ingress that has caught up sends no requests.
func (w endWatcher) run(ctx context.Context) error {
	for {
		select {
		case <-w.in.fetched:
		case <-ctx.Done():
			return nil
		}
		for backoff.Sleep(ctx, endsInterval) && w.behind() {
			// After an error the last known ends remain. Fetching and discovery report the cause.
			_ = w.listEnds(ctx, topiclog.ReadCommitted, func(src *source, end int64) { src.seenEnd.Store(max(end, src.at.offset) + 1) })
		}
	}
}

// behind reports whether a partition may have records that no pending fetch would reveal.
func (w endWatcher) behind() bool {
	w.in.mu.Lock()
	defer w.in.mu.Unlock()
	for _, src := range w.in.sources {
		if !src.deleted && src.at.offset < src.limit() && (!src.caughtUp() || src.paused || src.failures > 0) {
			return true
		}
	}
	return len(w.in.queue) > 0
}

// listEnds calls found, with mu held, for the end offset of each of the task's partitions. It
// returns an error if one is missing.
func (w endWatcher) listEnds(ctx context.Context, isolation int8, found func(src *source, end int64)) error {
	req, asked := w.endsRequest(isolation)
	if len(asked) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	shards := w.in.cl.RequestSharded(ctx, req)
	w.in.mu.Lock()
	defer w.in.mu.Unlock()
	var cause error
	for _, shard := range shards {
		if shard.Err != nil {
			cause = shard.Err
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				key := partitionKey{t.Topic, p.Partition}
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					cause = err
				} else if src := asked[key]; src != nil && p.Offset >= 0 {
					found(src, p.Offset)
					delete(asked, key)
				}
			}
		}
	}
	for key := range asked {
		return unanswered("end", key, cause)
	}
	return nil
}

func (w endWatcher) endsRequest(isolation int8) (*kmsg.ListOffsetsRequest, map[partitionKey]*source) {
	w.in.mu.Lock()
	defer w.in.mu.Unlock()
	asked, topics := map[partitionKey]*source{}, map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for key, src := range w.in.sources {
		if !src.deleted {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = key.id, latestOffset
			asked[key], topics[key.topic] = src, append(topics[key.topic], p)
		}
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	for name, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: partitions})
	}
	return req, asked
}
