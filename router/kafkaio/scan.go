package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// scan visits the batches of a partition that overlap [from, end), in order. It advances only past
// batches that it has seen, so the log must have a readable batch that ends at or after end.
func scan(ctx context.Context, e *Egress, cl *kgo.Client, key partitionKey, isolation int8, from, end int64, visit func(*recordbatch.View) error) error {
	defer e.delays.clear(cl)
	failures := 0
	for at := from; at < end; {
		next, err := topiclog.ScanOnce(ctx, cl, &cmp.Or(e.known(key.topic), &topic{}).Topic, key.id, isolation, at, end, visit)
		if err == nil && next > at {
			at, failures = next, 0
			continue
		}
		failures++
		err = fmt.Errorf("read %s[%d] at offset %d: %w", key.topic, key.id, at, cmp.Or(err, topiclog.ErrEmptyFetch))
		e.delays.set(cl, err)
		if err := kconn.Retry(ctx, failures, err); err != nil {
			return err
		}
		if err := e.look(ctx); err != nil && !kconn.Retriable(err) {
			return err
		}
	}
	return nil
}

// bound returns the offset that list reports for a partition.
func (e *Egress) bound(ctx context.Context, key partitionKey, list func(context.Context, ...string) (kadm.ListedOffsets, error)) (int64, error) {
	for n, unknown := 1, 0; ; n++ {
		limited, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
		offsets, err := list(limited, key.topic)
		cancel()
		o, ok := offsets.Lookup(key.topic, key.id)
		switch {
		case ok && o.Err == nil: // err may concern another partition, such as a leaderless one
			return o.Offset, nil
		case ok:
			err = o.Err
		case err == nil:
			err = kerr.UnknownTopicOrPartition
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			unknown++
		}
		if unknown < unknownTries {
			err = kconn.Retry(ctx, n, err)
		}
		if err != nil {
			return 0, fmt.Errorf("list offsets of %s[%d]: %w", key.topic, key.id, err)
		}
	}
}
