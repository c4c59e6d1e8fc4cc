package feed

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// fullBytes is where a batch is full, as the library's producer has it: a broker refuses one of more than a MiB.
	fullBytes = 1_000_000
	// summedFrom is where that part of a record batch begins which its checksum covers, and lengthFrom that which its length does.
	summedFrom, lengthFrom = 21, 12
	// bulkTimeoutMillis is how long a broker may wait for its replicas.
	bulkTimeoutMillis = 30_000
)

// Bulk writes the records of Record as whole batches, without the library's producer: that takes a core for some 400 000 records a second,
// which what is measured would lack. Nothing is sent again.
type Bulk struct {
	client  *kgo.Client
	topic   string
	id      [16]byte
	leaders []int32 // by partition
	batches []kmsg.RecordBatch
	choose  kgo.TopicPartitioner
	record  kgo.Record
	encoded []byte
	added   int // since the last Send
}

// Bulk begins to write to a topic that is there.
func (k *Kafka) Bulk(ctx context.Context, topic string) (*Bulk, error) {
	topics, err := k.Admin.ListTopics(ctx, topic)
	if err == nil {
		err = topics.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("find the leaders of %s: %w", topic, err)
	}
	b := &Bulk{client: k.Client, topic: topic, id: topics[topic].ID, choose: kgo.StickyKeyPartitioner(nil).ForTopic(topic), record: *Record(topic, nil, 0)}
	for _, p := range topics[topic].Partitions.Sorted() {
		b.leaders = append(b.leaders, p.Leader)
	}
	b.batches = make([]kmsg.RecordBatch, len(b.leaders))
	return b, nil
}

// Add puts a record into the batch of its key's partition, and says whether there is room for more ahead of a Send.
func (b *Bulk) Add(key []byte, scheduled int64) (room bool) {
	binary.BigEndian.PutUint64(b.record.Value, uint64(scheduled))
	return b.add(key, b.record.Value)
}

func (b *Bulk) add(key, value []byte) (room bool) {
	b.record.Key = key
	batch := &b.batches[b.choose.Partition(&b.record, len(b.batches))]
	r := kmsg.Record{OffsetDelta: batch.NumRecords, Key: key, Value: value}
	b.encoded = r.AppendTo(b.encoded[:0])
	body := b.encoded[1:] // without its length, which is 0 there
	batch.Records = append(binary.AppendVarint(batch.Records, int64(len(body))), body...)
	batch.NumRecords++
	b.added++
	return len(batch.Records) < fullBytes && b.added < maxBuffered
}

// Send returns when the brokers have what was added.
func (b *Bulk) Send(ctx context.Context) error {
	b.added = 0
	requests := map[int32]*kmsg.ProduceRequest{}
	for partition, leader := range b.leaders {
		batch := &b.batches[partition]
		if batch.NumRecords == 0 {
			continue
		}
		if requests[leader] == nil {
			req := kmsg.NewPtrProduceRequest()
			req.Acks, req.TimeoutMillis, req.Topics = -1, bulkTimeoutMillis, []kmsg.ProduceRequestTopic{{Topic: b.topic, TopicID: b.id}}
			requests[leader] = req
		}
		to := &requests[leader].Topics[0]
		to.Partitions = append(to.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(partition), Records: encode(batch)})
		batch.Records, batch.NumRecords = batch.Records[:0], 0
	}
	for leader, req := range requests {
		resp, err := req.RequestWith(ctx, b.client.Broker(int(leader)))
		if err != nil {
			return fmt.Errorf("send load: %w", err)
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("send load to partition %d: %w", p.Partition, err)
				}
			}
		}
	}
	return nil
}

// encode is a batch of no producer, with the time of now.
func encode(batch *kmsg.RecordBatch) []byte {
	now := time.Now().UnixMilli()
	batch.Magic, batch.LastOffsetDelta, batch.FirstTimestamp, batch.MaxTimestamp = 2, batch.NumRecords-1, now, now
	batch.PartitionLeaderEpoch, batch.ProducerID, batch.ProducerEpoch, batch.FirstSequence = -1, -1, -1, -1
	whole := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(whole[lengthFrom-4:], uint32(len(whole)-lengthFrom))
	binary.BigEndian.PutUint32(whole[summedFrom-4:], crc32.Checksum(whole[summedFrom:], crc32.MakeTable(crc32.Castagnoli)))
	return whole
}
