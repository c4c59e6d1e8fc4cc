package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// groupTimeout leaves time for the other requests if the group's coordinator is unavailable.
const groupTimeout = 4 * time.Second

// LogQuery selects the partitions of an ingress, and the optional offsets of a router.Log.
type LogQuery struct {
	Ingress string
	Names   []string // nil for all topics
	Reads   func(topic string) bool
	Group   string
	At      time.Time
}

// ListLogs describes partitions. It returns an error instead of a partial list.
func ListLogs(ctx context.Context, c *Client, q LogQuery) (logs []router.Log, _ error) {
	cluster, err := c.ClusterID(ctx)
	if err != nil {
		return nil, named(err)
	}
	topics, err := kconn.Metadata(ctx, c.cl, q.Names)
	if err != nil {
		return nil, named(err)
	}
	var names []string
	for name, t := range topics {
		switch {
		case !q.Reads(name) || t.Internal || errors.Is(t.Err, kerr.UnknownTopicOrPartition):
		case t.Err != nil:
			return nil, fmt.Errorf("topic %s: %w", name, named(t.Err))
		default:
			names = append(names, name)
			for id := range t.Leaders {
				partition := router.Partition{Ingress: q.Ingress, Topic: name, ID: int32(id)}
				logs = append(logs, router.Log{Partition: partition, Cluster: cluster, TopicID: t.ID, Group: -1, AtTime: -1})
			}
		}
	}
	if len(logs) == 0 {
		return nil, nil
	}
	return logs, c.addOffsets(ctx, q, names, logs)
}

// addOffsets lists the ends last, so that no other offset can have passed them.
func (c *Client) addOffsets(ctx context.Context, q LogQuery, topics []string, logs []router.Log) (err error) {
	var group kadm.OffsetResponses
	if q.Group != "" {
		// A job runs without its group, so a failure only leaves the group's offsets unknown.
		limited, cancel := context.WithTimeout(ctx, groupTimeout)
		group, _ = c.adm.FetchOffsets(limited, q.Group)
		cancel()
	}
	var timed kadm.ListedOffsets
	if !q.At.IsZero() {
		if timed, err = c.adm.ListOffsetsAfterMilli(ctx, max(q.At.UnixMilli(), 0), topics...); err != nil {
			return named(err)
		}
	}
	starts, startsErr := c.adm.ListStartOffsets(ctx, topics...)
	ends, endsErr := c.adm.ListEndOffsets(ctx, topics...)
	if err := cmp.Or(startsErr, endsErr); err != nil {
		return named(err)
	}
	for i := range logs {
		l := &logs[i]
		start, hasStart := starts.Lookup(l.Topic, l.ID)
		end, hasEnd := ends.Lookup(l.Topic, l.ID)
		at, hasTime := timed.Lookup(l.Topic, l.ID)
		if err := cmp.Or(start.Err, end.Err, at.Err); err != nil || !hasStart || !hasEnd {
			return fmt.Errorf("topic %s partition %d: %w", l.Topic, l.ID, cmp.Or[error](err, kerr.LeaderNotAvailable))
		}
		l.Start, l.End = start.Offset, end.Offset
		if hasTime {
			l.AtTime = at.Offset
		}
		if o, ok := group.Lookup(l.Topic, l.ID); ok && o.Err == nil {
			l.Group = o.At
		}
	}
	return nil
}
