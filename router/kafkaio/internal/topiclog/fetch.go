package topiclog

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

// FetchBytes bounds one fetch response, and so the memory buffered per broker.
const FetchBytes = 8 << 20

// FetchPartitionBytes is Kafka's default limit per partition. A larger batch still arrives whole.
const FetchPartitionBytes = 1 << 20

// namedFetch is the last Fetch version that identifies topics by name instead of ID.
const namedFetch = 12

// Topic identifies a topic and the leaders of its partitions.
type Topic struct {
	Name    string
	ID      [16]byte // zero if the brokers have no topic IDs
	Leaders []int32  // by partition; -1 if there is none
}

// The protocol's isolation levels: ReadCommitted leaves out open and aborted transactions.
const (
	ReadUncommitted int8 = 0
	ReadCommitted   int8 = 1
	// ReadRaw is ReadUncommitted that also visits control batches.
	ReadRaw int8 = -1
)

// ErrEmptyFetch reports a fetch below the end of a log that returned no batch. That proves nothing
// about the log: brokers also respond this way when they throttle or time out.
var ErrEmptyFetch = errors.New("the broker returned no records before the end of the log")

// ScanOnce visits the batches of one fetch and returns the offset after them, or at if it is empty.
func ScanOnce(ctx context.Context, cl *kgo.Client, t *Topic, partition int32, isolation int8, at, end int64, visit func(*recordbatch.View) error) (int64, error) {
	if int(partition) >= len(t.Leaders) {
		return 0, kerr.UnknownTopicOrPartition
	}
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, at, FetchPartitionBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis, req.IsolationLevel = 1, FetchBytes, 500, max(isolation, ReadUncommitted)
	p, err := FetchOne(ctx, cl.Broker(int(t.Leaders[partition])), req, t, part)
	if err != nil {
		return 0, err
	}
	hidden := recordbatch.NewAborts(p.AbortedTransactions)
	return recordbatch.Walk(p.RecordBatches, at, end, func(v *recordbatch.View) bool { return isolation != ReadRaw && hidden.Hides(v) }, visit)
}

// FetchOne fetches from one partition, and from no others, without a session.
func FetchOne(ctx context.Context, leader kconn.Requester, req *kmsg.FetchRequest, t *Topic, part kmsg.FetchRequestTopicPartition) (*kmsg.FetchResponseTopicPartition, error) {
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID, of.Partitions = t.Name, t.ID, []kmsg.FetchRequestTopicPartition{part}
	req.ReplicaID, req.SessionEpoch, req.Topics = -1, -1, []kmsg.FetchRequestTopic{of}
	resp, err := kconn.Request[*kmsg.FetchResponse](ctx, leader, Addressed(req))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, kerr.UnknownTopicOrPartition // or the broker is throttling this client
	}
	p := &resp.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

// namedRequest is a fetch by topic name, for old brokers without topic IDs.
type namedRequest struct{ *kmsg.FetchRequest }

func (namedRequest) MaxVersion() int16 { return namedFetch }

// Addressed returns req, limited to a version with topic names if any of its topics has no ID.
func Addressed(req *kmsg.FetchRequest) kmsg.Request {
	for i := range req.Topics {
		if req.Topics[i].TopicID == [16]byte{} {
			return namedRequest{req}
		}
	}
	return req
}

// CompactedAway reports whether compaction explains why fetches at an offset keep returning
// nothing. An empty response alone proves nothing: brokers also send one under a quota, or while
// tiered storage is slow. So the topic must be compacted and the offset must be on local disk.
//
// Apache Kafka's cleaner keeps an empty batch at the end of what it cleans, so readers normally
// pass such a range by its offsets and never get here.
func CompactedAway(ctx context.Context, adm *kadm.Client, topic string, partition int32, offset int64) bool {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	if !hasCompactPolicy(ctx, adm, topic) {
		return false
	}
	starts, err := adm.ListLocalLogStartOffsets(ctx, topic)
	local, known := starts.Lookup(topic, partition)
	noTieredStorage := errors.Is(local.Err, kerr.UnsupportedVersion)
	return err == nil && (noTieredStorage || known && local.Err == nil && offset >= local.Offset)
}

// hasCompactPolicy returns false if the policy cannot be read: waiting is safer than skipping.
func hasCompactPolicy(ctx context.Context, adm *kadm.Client, topic string) bool {
	described, err := adm.DescribeTopicConfigs(ctx, topic)
	if err != nil || len(described) != 1 {
		return false
	}
	for _, c := range described[0].Configs {
		if c.Key == "cleanup.policy" {
			return strings.Contains(c.MaybeValue(), "compact")
		}
	}
	return false
}
