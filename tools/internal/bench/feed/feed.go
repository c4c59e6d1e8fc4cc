// Package feed is Kafka as the load of a benchmark sees it: topics that begin empty, records that are written and waited for,
// and how far a topic is committed.
//
// It hides the client's settings, which are the same for all loads. Its invariant: what Fill and Wait return without an error
// is with the broker. It reads no records; checks differ.
package feed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// Partitions of every topic.
	Partitions = 4
	// ValueBytes of every record.
	ValueBytes = 100
	// Linger is how long a load gathers records: Kafka's own default (KIP-1030). Without it 10 k records a second are 2400
	// produce requests, for which the broker takes up to 0.9 of a core that it then lacks for what is measured.
	Linger = 5 * time.Millisecond
	// maxBuffered lets a load run ahead of the broker without taking much memory.
	maxBuffered = 200_000
	// settle is the pause between two looks at a broker that has not yet done what it was told.
	settle = 50 * time.Millisecond
	// settleTries times settle is longer than a broker takes to make a topic.
	settleTries = 400
)

// Kafka is a connection to a cluster.
type Kafka struct {
	Client *kgo.Client
	Admin  *kadm.Client
	Seeds  kgo.Opt
}

// Dial connects to a cluster. Records are gathered for so long as linger.
func Dial(address string, linger time.Duration) (*Kafka, error) {
	seeds := kgo.SeedBrokers(address)
	client, err := kgo.NewClient(seeds, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(linger),
		kgo.MaxBufferedRecords(maxBuffered), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		return nil, fmt.Errorf("connect to kafka: %w", err)
	}
	return &Kafka{client, kadm.NewClient(client), seeds}, nil
}

// Close ends the connection.
func (k *Kafka) Close() { k.Client.Close() }

// Create makes an empty topic with the usual partitions, and waits until every one has a leader.
func (k *Kafka) Create(ctx context.Context, topic string) error {
	forever := "-1"
	made, err := k.Admin.CreateTopic(ctx, Partitions, 1, map[string]*string{"retention.ms": &forever}, topic)
	if err == nil {
		err = made.Err
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	for range settleTries {
		ends, err := k.Admin.ListEndOffsets(ctx, topic)
		if err == nil && ends.Error() == nil && len(ends[topic]) == Partitions {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(settle):
		}
	}
	return fmt.Errorf("create topic %s: it is not there after %v", topic, settleTries*settle)
}

// Committed is how many offsets of a topic a read_committed consumer can pass. Each transaction takes one more offset per
// partition than it has records.
func (k *Kafka) Committed(ctx context.Context, topic string) (int64, error) {
	offsets, err := k.Admin.ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = offsets.Error()
	}
	if err != nil {
		return 0, fmt.Errorf("list offsets of %s: %w", topic, err)
	}
	var sum int64
	offsets.Each(func(o kadm.ListedOffset) { sum += max(0, o.Offset) })
	return sum, nil
}

// Record is a record of a load: its value is the scheduled time of sending in unix nanoseconds, then room for a count, both
// big-endian, and zeros.
func Record(topic string, key []byte, scheduled int64) *kgo.Record {
	value := make([]byte, ValueBytes)
	binary.BigEndian.PutUint64(value, uint64(scheduled))
	return &kgo.Record{Topic: topic, Key: key, Value: value}
}

// Fill writes n records with the keys that next gives, and waits until the broker has them.
func (k *Kafka) Fill(ctx context.Context, topic string, n int64, next func() []byte) error {
	bulk, err := k.Bulk(ctx, topic)
	for n > 0 && err == nil {
		for room := true; room && n > 0; n-- {
			room = bulk.Add(next(), time.Now().UnixNano()) // a time for each: some guests draw from it
		}
		err = bulk.Send(ctx)
	}
	return err
}

// Sent keeps the first error of many records under way.
type Sent struct{ first chan error }

// NewSent begins without an error.
func NewSent() *Sent { return &Sent{make(chan error, 1)} }

// Done takes what became of a record.
func (s *Sent) Done(_ *kgo.Record, err error) {
	if err != nil {
		select {
		case s.first <- err:
		default: // one is enough
		}
	}
}

// Wait returns when the broker has all records, or the first error.
func (s *Sent) Wait(ctx context.Context, client *kgo.Client) error {
	err := client.Flush(ctx)
	select {
	case first := <-s.first:
		err = errors.Join(err, first)
	default:
	}
	if err != nil {
		return fmt.Errorf("send load: %w", err)
	}
	return nil
}
