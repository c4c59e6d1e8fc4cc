package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// ErrNoPartition reports that a Consumption names a partition that does not exist.
var ErrNoPartition = errors.New("the topic has no partition")

// Consume visits records, in order within a partition, until Count, the current end (unless
// Follow), an error from visit, or the end of ctx. A record is valid only during its visit.
func (c *Client) Consume(ctx context.Context, what Consumption, visit func(*ConsumedRecord) error) error {
	err := c.guarded(ctx, func(ctx context.Context) error { return c.consume(ctx, what, visit) })
	if err != nil {
		return fmt.Errorf("consume %s: %w", what.Topic, err)
	}
	return nil
}

const pollRecords = 2048

func (c *Client) consume(ctx context.Context, what Consumption, visit func(*ConsumedRecord) error) error {
	from, until, err := c.extent(ctx, &what)
	if err != nil {
		return err
	}
	if len(until) == 0 && !what.Follow {
		return nil
	}
	return c.read(ctx, &what, from, until, visit)
}

// latestSpan limits the first window of Latest, so that it wastes little on large records.
const latestSpan = 256

// Latest visits a topic's newest committed records. It reads each partition backwards in growing
// windows, until visit has taken count records or maxBytes of values from it, or it is exhausted.
// So it may visit more records than needed, and out of order.
func (c *Client) Latest(ctx context.Context, topic string, count, maxBytes int, visit func(*ConsumedRecord) (taken bool)) error {
	err := c.guarded(ctx, func(ctx context.Context) error { return c.latest(ctx, topic, count, maxBytes, visit) })
	if err != nil {
		return fmt.Errorf("consume the end of %s: %w", topic, err)
	}
	return nil
}

func (c *Client) latest(ctx context.Context, topic string, count, maxBytes int, visit func(*ConsumedRecord) bool) error {
	what := Consumption{Topic: topic, Partition: -1, Offset: FromStart}
	starts, until, err := c.extent(ctx, &what)
	if err != nil {
		return err
	}
	taken, bytes := map[int32]int{}, map[int32]int{}
	// Each record may be a transaction, whose control record takes an offset too.
	for span := min(2*int64(count), latestSpan); len(until) > 0; span *= 4 {
		from := map[int32]kgo.Offset{}
		for p, end := range until {
			from[p] = kgo.NewOffset().At(max(starts[p].EpochOffset().Offset, end-span))
		}
		err := c.read(ctx, &what, from, maps.Clone(until), func(r *ConsumedRecord) error {
			if visit(r) {
				taken[r.Partition]++
				bytes[r.Partition] += len(r.Value)
			}
			return nil
		})
		if err != nil {
			return err
		}
		for p, at := range from {
			until[p] = at.EpochOffset().Offset
			if at == starts[p] || taken[p] >= count || bytes[p] >= maxBytes {
				delete(until, p)
			}
		}
	}
	return nil
}

// read visits the records between from and until. It deletes finished partitions from until.
func (c *Client) read(ctx context.Context, what *Consumption, from map[int32]kgo.Offset, until map[int32]int64, visit func(*ConsumedRecord) error) error {
	opts := append(c.opts[:len(c.opts):len(c.opts)],
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{what.Topic: from}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.KeepControlRecords(), kgo.FetchMaxBytes(recordbatch.FetchBytes/16))
	opts = append(opts, recordbatch.ConsumerLimits()...)
	if !what.Uncommitted {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	at := map[int32]int64{} // the next record of each partition
	for p, first := range from {
		at[p] = first.EpochOffset().Offset
	}
	visited := 0
	var r ConsumedRecord
	for what.Follow || len(until) > 0 {
		polled, cancel := ctx, context.CancelFunc(func() {})
		if !what.Follow {
			rest(cl, what.Topic, at, until)
			polled, cancel = context.WithTimeout(ctx, QuietEnd)
		}
		fetches := cl.PollRecords(polled, pollRecords)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		switch err := recordbatch.FetchError(fetches); {
		case errors.Is(err, context.DeadlineExceeded):
			if err := RemoveExhausted(ctx, c.cl, what, at, until); err != nil {
				return named(err)
			}
			continue
		case err != nil:
			return named(err)
		}
		for it := fetches.RecordIter(); !it.Done(); {
			k := it.Next()
			at[k.Partition] = k.Offset + 1
			end, bounded := until[k.Partition]
			if bounded && k.Offset+1 >= end { // the last offset may be aborted, and never arrive
				delete(until, k.Partition)
			}
			if !what.Follow && (!bounded || k.Offset >= end) {
				continue
			}
			if k.Attrs.IsControl() {
				continue
			}
			r = ConsumedRecord{k.Topic, k.Partition, k.Offset, k.Timestamp, k.Key, k.Value, r.Headers[:0]}
			for _, h := range k.Headers {
				r.Headers = append(r.Headers, router.Header(h))
			}
			if err := visit(&r); err != nil {
				return err
			}
			if visited++; visited == what.Count {
				return nil
			}
		}
	}
	return nil
}

// rest pauses the partitions not in until, whose new records would hide that the others are quiet.
func rest(cl *kgo.Client, topic string, at, until map[int32]int64) {
	for p := range at {
		if _, open := until[p]; !open {
			cl.PauseFetchPartitions(map[string][]int32{topic: {p}})
			delete(at, p)
		}
	}
}

// RemoveExhausted deletes from until the partitions that have no record between at and until. A
// consumer cannot tell that apart from a slow leader if compaction or an unclean election has
// removed the end of the log.
func RemoveExhausted(ctx context.Context, cl *kgo.Client, what *Consumption, at, until map[int32]int64) error {
	adm := kadm.NewClient(cl)
	ends, err := listOffsets(ctx, adm.ListEndOffsets, what.Topic) // waits for the leaders
	if err != nil {
		return err
	}
	topics, err := kconn.Metadata(ctx, cl, []string{what.Topic})
	if err != nil {
		return err
	}
	t, isolation := &topiclog.Topic{Name: what.Topic, ID: topics[what.Topic].ID, Leaders: topics[what.Topic].Leaders}, topiclog.ReadCommitted
	if what.Uncommitted {
		isolation = topiclog.ReadUncommitted
	}
	readable := ends // an open transaction also makes fetches empty
	if !what.Uncommitted {
		if readable, err = listOffsets(ctx, adm.ListCommittedOffsets, what.Topic); err != nil {
			return err
		}
	}
	for p, end := range until {
		if now, known := ends[p]; known && now.Offset >= 0 {
			end = min(end, now.Offset)
		}
		next, more, err := skipEmptyBatches(ctx, cl, t, p, isolation, at[p], end)
		if err != nil && !kconn.Retriable(err) {
			return err
		}
		if err == nil && !more && (next >= end || readable[p].Offset >= end && topiclog.CompactedAway(ctx, adm, what.Topic, p, next)) {
			delete(until, p)
		}
	}
	return nil
}

// skipEmptyBatches fetches from an offset until it finds a record, reaches end, or gets an empty
// response. more reports whether it found a record.
func skipEmptyBatches(ctx context.Context, cl *kgo.Client, t *topiclog.Topic, partition int32, isolation int8, from, end int64) (next int64, more bool, err error) {
	for next = from; next < end && !more; {
		before := next
		next, err = topiclog.ScanOnce(ctx, cl, t, partition, isolation, before, end, func(v *recordbatch.View) error {
			return v.EachRecord(recordbatch.Decompressor(), func(offset int64, _, _ []byte) { more = more || offset >= from })
		})
		if err != nil || next == before {
			break
		}
	}
	return next, more, err
}

// extent returns the offset range to read in each partition. until omits those with no records.
func (c *Client) extent(ctx context.Context, what *Consumption) (from map[int32]kgo.Offset, until map[int32]int64, err error) {
	all, err := c.describe(ctx, what.Topic)
	if err != nil {
		return nil, nil, err
	}
	if len(all) == 0 {
		return nil, nil, fmt.Errorf("%w: %s", router.ErrUnknownTopic, what.Topic)
	}
	list := c.adm.ListCommittedOffsets
	if what.Uncommitted {
		list = c.adm.ListEndOffsets
	}
	ends, err := list(ctx, what.Topic)
	if err != nil {
		return nil, nil, named(err)
	}
	from, until = map[int32]kgo.Offset{}, map[int32]int64{}
	for _, p := range all[0].Partitions {
		if what.Partition >= 0 && p.ID != what.Partition {
			continue
		}
		var end kadm.ListedOffset
		if end, _ = ends.Lookup(what.Topic, p.ID); end.Err != nil {
			return nil, nil, named(end.Err)
		}
		at := min(max(what.Offset, p.Start), p.End)
		from[p.ID] = kgo.NewOffset().At(at)
		if at < end.Offset {
			until[p.ID] = end.Offset
		}
	}
	if len(from) == 0 {
		return nil, nil, fmt.Errorf("%w %d", ErrNoPartition, what.Partition)
	}
	return from, until, nil
}

// listOffsets returns the offsets of a topic by partition, or an error if any is unavailable.
func listOffsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error), topic string) (map[int32]kadm.ListedOffset, error) {
	offsets, err := list(ctx, topic)
	if err = cmp.Or(err, offsets.Error()); err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	return offsets[topic], nil
}
