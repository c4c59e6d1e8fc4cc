package kconn

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router"
)

// TopicMetadata is a topic as one Metadata response describes it.
type TopicMetadata struct {
	ID       [16]byte
	Err      error // missing, not authorized, or a transient error
	Internal bool
	Leaders  []int32 // by partition; -1 if none
	Epochs   []int32 // of the leaders; -1 unknown
	Replicas int     // of partition 0
}

// Unsure reports whether the response leaves open if the topic exists.
func (s TopicMetadata) Unsure() bool {
	return s.Err != nil && !IsAuth(s.Err) && !errors.Is(s.Err, kerr.UnknownTopicOrPartition) && !errors.Is(s.Err, kerr.InvalidTopicException)
}

// errStarting reports a broker that has no cluster metadata yet, and so knows no topics.
var errStarting = errors.New("the broker has not loaded the cluster metadata yet")

// Metadata describes the named topics, or all if names is empty. It bypasses franz-go's cache,
// which would hide that a topic has just been created, deleted or re-created.
func Metadata(ctx context.Context, cl Requester, names []string) (map[string]TopicMetadata, error) {
	return new(ClusterID).Metadata(ctx, cl, names)
}

// ClusterID is the ID of the one cluster that its owner may use. If it is not set, the first response
// sets it. A broker that reports no ID always passes. It is safe for concurrent use.
type ClusterID struct{ id atomic.Pointer[string] }

// String returns the ID, or "" if it is unknown.
func (c *ClusterID) String() string {
	if id := c.id.Load(); id != nil {
		return *id
	}
	return ""
}

// Match sets an unknown ID, and returns router.ErrOtherCluster if a known one differs from found.
func (c *ClusterID) Match(found string) error {
	if found == "" || c.id.CompareAndSwap(nil, &found) || c.String() == found {
		return nil
	}
	return fmt.Errorf("%w: the job was on cluster %s, and now reaches cluster %s", router.ErrOtherCluster, c, found)
}

// Verify matches the cluster that a client reaches now. An address can change its meaning at any time.
func (c *ClusterID) Verify(ctx context.Context, cl Requester) error {
	_, err := c.request(ctx, cl, []kmsg.MetadataRequestTopic{})
	return err
}

// request asks for all topics if topics is nil, and for none if it is empty.
func (c *ClusterID) request(ctx context.Context, cl Requester, topics []kmsg.MetadataRequestTopic) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = topics
	resp, err := Request[*kmsg.MetadataResponse](ctx, cl, req)
	switch {
	case err != nil:
		return nil, fmt.Errorf("fetch topic metadata: %w", err)
	case len(resp.Brokers) == 0: // not even itself
		return nil, fmt.Errorf("fetch topic metadata: %w", errStarting)
	case resp.ClusterID == nil:
		return resp, nil
	}
	return resp, c.Match(*resp.ClusterID)
}

// Metadata is like the function, and also matches the cluster that responds.
func (c *ClusterID) Metadata(ctx context.Context, cl Requester, names []string) (map[string]TopicMetadata, error) {
	var wanted []kmsg.MetadataRequestTopic
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		wanted = append(wanted, t)
	}
	resp, err := c.request(ctx, cl, wanted)
	if err != nil {
		return nil, err
	}
	topics := make(map[string]TopicMetadata, len(resp.Topics))
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		s := TopicMetadata{ID: t.TopicID, Err: kerr.ErrorForCode(t.ErrorCode), Internal: t.IsInternal, Leaders: make([]int32, len(t.Partitions)), Epochs: make([]int32, len(t.Partitions))}
		for n := range s.Leaders {
			s.Leaders[n], s.Epochs[n] = -1, -1
		}
		for _, p := range t.Partitions {
			if p.Partition < 0 || int(p.Partition) >= len(s.Leaders) {
				return nil, fmt.Errorf("metadata of topic %s: partition %d of %d", *t.Topic, p.Partition, len(s.Leaders))
			}
			s.Epochs[p.Partition] = p.LeaderEpoch
			if p.ErrorCode == 0 || kerr.ErrorForCode(p.ErrorCode) == kerr.ReplicaNotAvailable {
				s.Leaders[p.Partition] = p.Leader
			}
			if p.Partition == 0 {
				s.Replicas = len(p.Replicas)
			}
		}
		topics[*t.Topic] = s
	}
	for _, name := range names {
		if _, ok := topics[name]; !ok {
			topics[name] = TopicMetadata{Err: kerr.UnknownTopicOrPartition}
		}
	}
	return topics, nil
}
