package main

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/tools/internal/bench/feed"
	"github.com/weir-run/weir/tools/internal/bench/peers/tally"
)

// topics is Kafka with the topics of a contest. Names are never used again in a run, so that no deletion stands in the way.
// Keys are tally's.
type topics struct{ *feed.Kafka }

// remove deletes the topics that are meant, those among them that a system made for itself.
func (t *topics) remove(ctx context.Context, meant func(string) bool) error {
	all, err := t.Admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("list topics: %w", err)
	}
	for _, name := range all.Names() {
		if !meant(name) {
			continue
		}
		if _, err := t.Admin.DeleteTopics(ctx, name); err != nil {
			return fmt.Errorf("delete topic %s: %w", name, err)
		}
	}
	return nil
}

// of tells the topics of one run: its own, and those that a system named after the run's id.
func of(id string) func(string) bool {
	return func(topic string) bool { return strings.HasPrefix(topic, id+"-") }
}

// draw gives keys, the same in every run. The first ones, as many as are named, come in their order.
func draw(keys, named int64) func() []byte {
	random, next := rand.NewPCG(1, 2), int64(0)
	return func() []byte {
		if next++; next <= named {
			return tally.Key(nil, next-1)
		}
		k, _ := bits.Mul64(random.Uint64(), uint64(keys))
		return tally.Key(nil, int64(k))
	}
}

// receive reads a topic from its beginning under read_committed, gives each record to take, and returns when n are there.
// It gives up when its patience ends, or when alive tells why nothing can.
func (t *topics) receive(ctx context.Context, topic string, n int64, alive func() error, take func(*kgo.Record)) error {
	consumer, err := kgo.NewClient(t.Seeds, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMinBytes(1),
		kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return fmt.Errorf("consume %s: %w", topic, err)
	}
	defer consumer.Close()
	moved := time.Now()
	for came := int64(0); came < n; {
		polling, cancel := context.WithTimeout(ctx, look)
		fetches := consumer.PollFetches(polling)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := fetches.Err0(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("read %s after %d of %d records: %w", topic, came, n, err)
		}
		fetches.EachRecord(take)
		if fetches.NumRecords() > 0 {
			came, moved = came+int64(fetches.NumRecords()), time.Now()
		} else if limit := patience(came); time.Since(moved) > limit {
			return fmt.Errorf("read %s: nothing for %v after %d of %d records", topic, limit, came, n)
		}
		if err := alive(); err != nil {
			return err
		}
	}
	return nil
}
