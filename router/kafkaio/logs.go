package kafkaio

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
)

// ListLogs returns the existing partitions that an ingress reads. at may be zero.
func ListLogs(ctx context.Context, env connector.Env, in *functions.Ingress, at time.Time) ([]router.Log, error) {
	rules, err := compileRules(in.Topics, slices.Concat([]string{markerTopic, in.Invalid.DeadLetter}, env.Kafka.OwnTopics))
	if err != nil {
		return nil, err
	}
	client, err := OpenJobClient(env, in.Cluster)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	logs, err := admin.ListLogs(ctx, client, admin.LogQuery{
		Ingress: in.ID, Names: rules.names(), Reads: func(topic string) bool { return rules.match(topic) >= 0 }, Group: in.Group, At: at,
	})
	if err != nil {
		return nil, fmt.Errorf("list the offsets of ingress %s: %w", in.ID, err)
	}
	return logs, nil
}
