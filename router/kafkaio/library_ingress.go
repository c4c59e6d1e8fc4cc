package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

const (
	// libraryFetchWait is Kafka's default. It is far below FetchWait, because franz-go does not
	// interrupt a fetch to retry a partition after an error.
	libraryFetchWait = 500 * time.Millisecond
	// libraryFetchBytes limits one fetch, and libraryFetches those in flight or unpolled, because
	// franz-go decompresses a whole fetch on arrival. With more brokers than that, they take turns,
	// and an idle one holds its turn for libraryFetchWait.
	libraryFetchBytes, libraryFetches = topiclog.FetchPartitionBytes, 8
)

// libraryConsumer reads an ingress's partitions with franz-go's consumer, instead of the fetchers
// and the reader. Only it advances the sources.
type libraryConsumer struct {
	in      *Ingress
	handoff chan []stretch // capacity 1, so a task that stops polling stops the fetching
	work    []stretch      // owned by the task: taken from handoff, not yet returned

	sources map[partitionKey]*source // assigned to franz-go; guarded by Ingress.mu
}

// stretch is a run of one partition's records, including control records.
type stretch struct {
	src       *source
	records   []*kgo.Record
	end       mark // after the last record, or the source's limit
	highWater int64
}

func newLibraryConsumer(in *Ingress) *libraryConsumer {
	return &libraryConsumer{in: in, handoff: make(chan []stretch, 1), sources: map[partitionKey]*source{}}
}

// libraryClient returns a consumer with no partitions assigned.
func (i *Ingress) libraryClient() (*kgo.Client, error) {
	opts, err := kconn.Options(i.cfg.Ingress.Cluster, i.cfg.Secrets, "weir-ingress", i.watch, i.cfg.Dial)
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(slices.Concat(opts, libraryOptions(), recordbatch.ConsumerLimits(), []kgo.Opt{
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // so that positions pass them, and stay in range when they expire
		kgo.FetchMaxWait(libraryFetchWait), kgo.FetchMaxBytes(libraryFetchBytes), kgo.MaxConcurrentFetches(libraryFetches),
	})...)
}

// add starts consuming a source, unless it already does. The caller holds Ingress.mu.
func (c *libraryConsumer) add(src *source) {
	if key := src.key(); c.sources[key] == nil && src.at.offset < src.limit() {
		c.sources[key] = src
		from := kgo.NewOffset().At(src.at.offset).WithEpoch(src.at.epoch)
		if c.in.cfg.ignoreEpochs {
			from = from.WithEpoch(-1)
		}
		c.in.cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{key.topic: {key.id: from}})
	}
}

// purge makes the library forget a topic, so that it can consume another one of the same name.
func (c *libraryConsumer) purge(topic string) {
	c.in.mu.Lock()
	maps.DeleteFunc(c.sources, func(key partitionKey, _ *source) bool { return key.topic == topic })
	c.in.mu.Unlock()
	c.in.cl.PurgeTopicsFromClient(topic)
}

// run passes fetched records to the task until ctx is done or a non-retriable error occurs.
func (c *libraryConsumer) run(ctx context.Context) error {
	for {
		stretches, err := c.next(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case len(stretches) == 0:
			_ = kconn.Pause(ctx, sourceRetry) // next notices if ctx has ended
			continue
		}
		select {
		case c.handoff <- stretches:
			token(c.in.ready)
		case <-ctx.Done():
			return nil
		}
	}
}

// next waits for a fetch. The result is empty if that had only retriable errors.
func (c *libraryConsumer) next(ctx context.Context) ([]stretch, error) {
	polled, cancel := ctx, context.CancelFunc(func() {})
	if c.in.cfg.Ingress.Bounded != nil {
		polled, cancel = context.WithTimeout(ctx, admin.QuietEnd)
	}
	defer cancel()
	var stretches []stretch
	for _, fetch := range c.in.cl.PollFetches(polled) {
		for _, t := range fetch.Topics {
			for _, p := range t.Partitions {
				c.in.mu.Lock()
				src := c.sources[partitionKey{t.Topic, p.Partition}]
				c.in.mu.Unlock()
				if src == nil || src.at.offset >= src.limit() { // franz-go reports a poll timeout without a topic
					continue
				}
				if err := c.judge(ctx, src, t.TopicID, &p); err != nil {
					return nil, err
				}
				if len(p.Records) > 0 {
					stretches = append(stretches, c.take(src, &p))
				}
			}
		}
	}
	if len(stretches) == 0 && ctx.Err() == nil && polled.Err() != nil {
		return c.emptied(ctx)
	}
	return stretches, nil
}

// judge returns an error if a partition's fetch result must end the attempt.
func (c *libraryConsumer) judge(ctx context.Context, src *source, id [16]byte, p *kgo.FetchPartition) error {
	var (
		lost    *kgo.ErrDataLoss
		ended   *kgo.ErrFirstReadEOF
		network net.Error
	)
	switch was, err := src.start.TopicID, p.Err; {
	case was != id && was != [16]byte{} && id != [16]byte{}:
		if c.in.mayDisappear(src.start.Topic, was) {
			p.Records = nil // discovery starts the new topic from its beginning
			token(c.in.look)
			return nil
		}
		return c.in.recreated(src.start.Topic, id, was)
	case errors.As(err, &lost):
		return c.in.truncated(ctx, src, divergedAt(lost.ResetTo, src.at.epoch))
	case errors.Is(err, kerr.OffsetOutOfRange):
		return c.in.truncated(ctx, src, err)
	case len(p.Records) > 0 && (p.LogStartOffset > src.at.offset || p.Records[0].Offset < src.at.offset):
		// franz-go silently clamps an offset that is assigned before it knows the partition.
		return c.in.truncated(ctx, src, fmt.Errorf("the fetch started at offset %d", p.Records[0].Offset))
	case err == nil, errors.Is(err, recordbatch.ErrFetchFull):
		return nil
	case kerr.IsRetriable(err), errors.Is(err, kerr.InconsistentTopicID), kgo.IsRetryableBrokerErr(err), errors.As(err, &ended), errors.As(err, &network):
		token(c.in.look) // discovery compares topic IDs, and tells a starting broker from a deleted topic
		return nil
	}
	return fmt.Errorf("fetch %s[%d] at offset %d: %w", src.start.Topic, src.start.ID, src.at.offset, kconn.AuthError(p.Err))
}

// take advances a source past the fetched records, up to its limit.
func (c *libraryConsumer) take(src *source, p *kgo.FetchPartition) stretch {
	last := p.Records[len(p.Records)-1]
	s := stretch{src: src, end: mark{last.Offset + 1, last.LeaderEpoch}, highWater: p.HighWatermark}
	if p.LastStableOffset >= 0 {
		s.highWater = p.LastStableOffset
	}
	src.seenEnd.Store(max(s.highWater+1, src.seenEnd.Load())) // the library may have buffered this fetch
	src.startTime.CompareAndSwap(0, p.Records[0].Timestamp.UnixMilli())
	token(c.in.fetched)
	s.records = slices.DeleteFunc(p.Records, func(k *kgo.Record) bool { return k.Offset >= src.limit() })
	s.end.offset = min(s.end.offset, src.limit())
	c.move(src, s.end)
	return s
}

func (c *libraryConsumer) move(src *source, to mark) {
	c.in.mu.Lock()
	src.at = to
	c.in.mu.Unlock()
	if to.offset >= src.limit() { // its new records would hide that the others are quiet
		c.in.cl.PauseFetchPartitions(map[string][]int32{src.start.Topic: {src.start.ID}})
	}
}

// emptied advances sources to their limit if no record remains before it, which franz-go hides.
func (c *libraryConsumer) emptied(ctx context.Context) ([]stretch, error) {
	var open []*source
	c.in.mu.Lock()
	for _, src := range c.sources {
		if src.at.offset < src.limit() {
			open = append(open, src)
		}
	}
	c.in.mu.Unlock()
	var stretches []stretch
	for _, src := range open {
		key := src.key()
		until := map[int32]int64{key.id: src.limit()}
		err := admin.RemoveExhausted(ctx, c.in.cl, &admin.Consumption{Topic: key.topic}, map[int32]int64{key.id: src.at.offset}, until)
		if err != nil && !kconn.Retriable(err) {
			return nil, fmt.Errorf("find the end of %s[%d]: %w", key.topic, key.id, kconn.AuthError(err))
		}
		if len(until) == 0 {
			c.move(src, mark{src.limit(), src.at.epoch})
			stretches = append(stretches, stretch{src: src, end: src.at, highWater: src.limit()})
		}
	}
	return stretches, nil
}

// poll is Ingress.Poll.
func (c *libraryConsumer) poll(limit int) *router.Fetch {
	if len(c.work) == 0 {
		select {
		case c.work = <-c.handoff:
		default:
			c.work = nil
			return nil
		}
	}
	s := &c.work[0]
	given := s.records[:min(limit, len(s.records))]
	end := s.end
	if s.records = s.records[len(given):]; len(s.records) > 0 {
		last := given[len(given)-1]
		end = mark{last.Offset + 1, last.LeaderEpoch}
	} else if c.work = c.work[1:]; end.offset >= s.src.limit() {
		c.in.finish()
	}
	s.src.polled.Store(end.offset)
	f := &router.Fetch{Partition: s.src.start.Partition, Topic: s.src.rule, Next: s.src.start, HighWater: s.highWater}
	f.Next.Offset, f.Next.LeaderEpoch = end.offset, end.epoch
	for _, k := range given {
		if !k.Attrs.IsControl() {
			f.Records = append(f.Records, c.record(k))
		}
	}
	return f
}

func (c *libraryConsumer) record(k *kgo.Record) router.Record {
	r := router.Record{Key: k.Key, Value: k.Value, Time: k.Timestamp.UnixMilli(), Offset: k.Offset}
	size := len(k.Key) + len(k.Value)
	for _, h := range k.Headers {
		r.Headers = append(r.Headers, router.Header(h))
		size += len(h.Key) + len(h.Value)
	}
	most := c.in.cfg.Ingress.Invalid.MaxBytes
	r.Oversized = most > 0 && size > most
	return r
}
