package kafkaio

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// checkRewind returns an error unless the topics still have all records after the positions.
func checkRewind(ctx context.Context, env connector.Env, in *functions.Ingress, to []router.Position) (*functions.Ingress, error) {
	client, err := OpenJobClient(env, in.Cluster)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var cluster kconn.ClusterID
	if err := matchPositions(&cluster, in.ID, to); err != nil {
		return nil, err
	}
	if cluster.String() != "" {
		found, err := client.ClusterID(ctx)
		if err := cmp.Or(err, cluster.Match(found)); err != nil {
			return nil, err
		}
	}
	topics := map[string]TopicDescription{}
	for _, p := range to {
		if p.Offset < 0 || p.End != 0 && p.Offset >= p.End {
			continue
		}
		if _, known := topics[p.Topic]; !known {
			if topics[p.Topic], err = client.Describe(ctx, p.Topic); err != nil {
				return nil, fmt.Errorf("read the offsets of topic %s: %w", p.Topic, err)
			}
		}
		topic, noID := topics[p.Topic], kadm.TopicID{}
		if id := kadm.TopicID(p.TopicID); id != noID && topic.ID != noID.String() && topic.ID != id.String() {
			return nil, fmt.Errorf("%w: topic %s has another ID than the one that the job has read", router.ErrTopicGone, p.Topic)
		}
		for _, log := range topic.Partitions {
			if log.ID == p.ID && (p.Offset < log.Start || p.Offset > log.End) {
				return nil, fmt.Errorf("%w: topic %s partition %d was at offset %d, but its log now holds %d to %d", router.ErrTruncated, p.Topic, p.ID, p.Offset, log.Start, log.End)
			}
		}
	}
	return nil, nil
}
