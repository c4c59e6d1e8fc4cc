package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// The protocol's isolation levels: readCommitted leaves out open and aborted transactions.
const (
	readUncommitted int8 = 0
	readCommitted   int8 = 1
	// readRaw is readUncommitted that also visits control batches.
	readRaw int8 = -1
)

// errEmptyFetch reports a fetch below the end of a log that returned no batch. That proves nothing
// about the log: brokers also respond this way when they throttle or time out.
var errEmptyFetch = errors.New("the broker returned no records before the end of the log")

// scan visits the batches of a partition that overlap [from, end), in order. It advances only past
// batches that it has seen, so the log must have a readable batch that ends at or after end.
func scan(ctx context.Context, e *Egress, cl *kgo.Client, key partitionKey, isolation int8, from, end int64, visit func(*recordbatch.View) error) error {
	defer e.delays.clear(cl)
	failures := 0
	for at := from; at < end; {
		next, err := scanOnce(ctx, cl, e.known(key.topic), key.id, isolation, at, end, visit)
		if err == nil && next > at {
			at, failures = next, 0
			continue
		}
		failures++
		err = fmt.Errorf("read %s[%d] at offset %d: %w", key.topic, key.id, at, cmp.Or(err, errEmptyFetch))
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

// scanOnce visits the batches of one fetch and returns the offset after them, or at if it is empty.
func scanOnce(ctx context.Context, cl *kgo.Client, t *topic, partition int32, isolation int8, at, end int64, visit func(*recordbatch.View) error) (int64, error) {
	if !t.has(partition) {
		return 0, kerr.UnknownTopicOrPartition
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, at, fetchPartitionBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis, req.IsolationLevel = 1, fetchBytes, 500, max(isolation, readUncommitted)
	p, err := fetchOne(ctx, cl.Broker(int(t.leaders[partition])), req, t, part)
	if err != nil {
		return 0, err
	}
	hidden := recordbatch.NewAborts(p.AbortedTransactions)
	return recordbatch.Walk(p.RecordBatches, at, end, func(v *recordbatch.View) bool { return isolation != readRaw && hidden.Hides(v) }, visit)
}

// fetchOne fetches from one partition, and from no others, without a session.
func fetchOne(ctx context.Context, leader kconn.Requester, req *kmsg.FetchRequest, t *topic, part kmsg.FetchRequestTopicPartition) (*kmsg.FetchResponseTopicPartition, error) {
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID, of.Partitions = t.name, t.id, []kmsg.FetchRequestTopicPartition{part}
	req.ReplicaID, req.SessionEpoch, req.Topics = -1, -1, []kmsg.FetchRequestTopic{of}
	resp, err := kconn.Request[*kmsg.FetchResponse](ctx, leader, addressed(req))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, kerr.UnknownTopicOrPartition // or the broker holds this client back
	}
	p := &resp.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

// bound returns the offset that list reports for a partition.
func (e *Egress) bound(ctx context.Context, key partitionKey, list func(context.Context, ...string) (kadm.ListedOffsets, error)) (int64, error) {
	for n, unknown := 1, 0; ; n++ {
		limited, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
		offsets, err := list(limited, key.topic)
		cancel()
		o, ok := offsets.Lookup(key.topic, key.id)
		switch {
		case ok && o.Err == nil: // err is of other partitions, of which one may have no leader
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
			return 0, fmt.Errorf("ask for offsets of %s[%d]: %w", key.topic, key.id, err)
		}
	}
}
