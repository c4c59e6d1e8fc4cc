package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/tools/internal/bench/feed"
)

const (
	// settle is the pause between two looks at a broker that has not yet done what it was told.
	settle = 50 * time.Millisecond
	// settleTries times settle is longer than a broker takes to delete a topic.
	settleTries = 400
	// partitionBytes raises the library's fetch limit of 1 MiB, so that the consumer keeps up.
	partitionBytes = feed.Partitions << 20
)

// topics is Kafka with the topics of this program's jobs. Keys are "k%08d", or have another number of digits.
type topics struct{ *feed.Kafka }

func dial(address string) (*topics, error) { return dialWith(address, feed.Linger) }

func dialWith(address string, linger time.Duration) (*topics, error) {
	k, err := feed.Dial(address, linger)
	return &topics{k}, err
}

// recreate makes an empty topic with the usual partitions.
func (t *topics) recreate(ctx context.Context, topic string) error {
	if _, err := t.Admin.DeleteTopics(ctx, topic); err != nil {
		return fmt.Errorf("delete topic %s: %w", topic, err)
	}
	for range settleTries {
		if err := t.Create(ctx, topic); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		pause(ctx, settle) // its deletion is under way
	}
	return fmt.Errorf("create topic %s: its deletion does not end", topic)
}

// filled is the broker with a topic that holds b.records.
func (b *bench) filled(ctx context.Context, topic string, next func() []byte) (*topics, error) {
	k, err := dial(b.kafka)
	if err != nil {
		return nil, err
	}
	if err = k.recreate(ctx, topic); err == nil {
		err = k.Fill(ctx, topic, b.records, next)
	}
	if err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// drop deletes topics that nobody reads any more: a run has dozens, of a gigabyte each.
func (t *topics) drop(ctx context.Context, topics ...string) error {
	if _, err := t.Admin.DeleteTopics(ctx, topics...); err != nil {
		return fmt.Errorf("delete topics: %w", err)
	}
	return nil
}

// consumer reads a topic under read_committed from where start says; nil starts at its beginning.
func (t *topics) consumer(topic string, start map[int32]kgo.Offset) (*kgo.Client, error) {
	options := []kgo.Opt{t.Seeds, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMinBytes(1), kgo.FetchMaxPartitionBytes(partitionBytes)}
	if start == nil {
		options = append(options, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	} else {
		options = append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: start}))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, fmt.Errorf("consume %s: %w", topic, err)
	}
	return client, nil
}

// verify reads n records of the output and says whether the counts of every key are 1, 2, 3, each once.
func (t *topics) verify(ctx context.Context, topic string, n int64) error {
	seen, err := t.read(ctx, topic, n)
	if err != nil {
		return err
	}
	return exact(seen, true)
}

// read returns the pairs of the first n records of the output.
func (t *topics) read(ctx context.Context, topic string, n int64) ([]uint64, error) {
	consumer, err := t.consumer(topic, nil)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	seen := make([]uint64, 0, n)
	for int64(len(seen)) < n {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			return nil, fmt.Errorf("read %s after %d of %d records: %w", topic, len(seen), n, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { seen = append(seen, pair(r)) })
	}
	return seen, nil
}

// pair packs key and count, so that sorting brings the counts of a key together.
func pair(r *kgo.Record) uint64 {
	key, err := strconv.ParseUint(string(r.Key[1:]), 10, 32)
	if err != nil || len(r.Value) < 16 {
		return 0 // key 0 with count 0, which exact refuses
	}
	return key<<32 | binary.BigEndian.Uint64(r.Value[8:])&0xFFFFFFFF
}

// exact checks packed pairs; fromOne says that each key's first count must be 1.
func exact(pairs []uint64, fromOne bool) error {
	slices.Sort(pairs)
	var lost, doubled uint64
	for i, p := range pairs {
		n := p & 0xFFFFFFFF
		first := i == 0 || pairs[i-1]>>32 != p>>32
		switch {
		case n == 0:
			return errors.New("a record without a count")
		case first && fromOne:
			lost += n - 1
		case first:
		case p == pairs[i-1]:
			doubled++
		default:
			lost += p - pairs[i-1] - 1
		}
	}
	if lost+doubled > 0 {
		return fmt.Errorf("output is not exact: lost %d, doubled %d", lost, doubled)
	}
	return nil
}
