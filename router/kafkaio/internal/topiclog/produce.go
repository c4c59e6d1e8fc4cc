package topiclog

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// ProduceTimeoutMillis is how long a leader waits for its replicas.
const ProduceTimeoutMillis = 10_000

// ProduceOne writes a batch to one partition with acks=all, and returns its base offset.
func ProduceOne(ctx context.Context, leader kconn.Requester, t *Topic, partition int32, b *recordbatch.Builder) (int64, error) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, ProduceTimeoutMillis
	AddBatch(req, t, partition, b.Bytes)
	resp, err := kconn.Request[*kmsg.ProduceResponse](ctx, leader, req)
	if err != nil {
		b.Detach()
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("the produce response omits the partition")
	}
	answer := &resp.Topics[0].Partitions[0]
	return answer.BaseOffset, b.HandleResponse(answer.ErrorCode)
}

// AddBatch adds a partition's batch to a request, grouped by topic.
func AddBatch(req *kmsg.ProduceRequest, t *Topic, partition int32, records []byte) {
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = partition, records
	for n := range req.Topics {
		if req.Topics[n].Topic == t.Name {
			req.Topics[n].Partitions = append(req.Topics[n].Partitions, part)
			return
		}
	}
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic, rt.TopicID, rt.Partitions = t.Name, t.ID, []kmsg.ProduceRequestTopicPartition{part}
	req.Topics = append(req.Topics, rt)
}

// NewProducer requests a new ID for an idempotent, non-transactional producer.
func NewProducer(ctx context.Context, cl *kgo.Client) (recordbatch.Producer, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = recordbatch.NoProducer.ID, recordbatch.NoProducer.Epoch
	resp, err := kconn.Request[*kmsg.InitProducerIDResponse](ctx, cl, req)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return recordbatch.NoProducer, err
	}
	return recordbatch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}, nil
}
