package kafkaio

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// emptyFor is how long fetches below the end of a log must stay empty before the range may count
// as compacted away.
const emptyFor = quietEnd

// compactedAway reports whether compaction explains why fetches at an offset keep returning
// nothing. An empty response alone proves nothing: brokers also send one under a quota, or while
// tiered storage is slow. So the topic must be compacted and the offset must be on local disk.
//
// Apache Kafka's cleaner keeps an empty batch at the end of what it cleans, so readers normally
// pass such a range by its offsets and never get here.
func compactedAway(ctx context.Context, adm *kadm.Client, key partitionKey, offset int64) bool {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	if !hasCompactPolicy(ctx, adm, key.topic) {
		return false
	}
	starts, err := adm.ListLocalLogStartOffsets(ctx, key.topic)
	local, known := starts.Lookup(key.topic, key.id)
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

// emptyStreak tracks consecutive empty fetch responses at one offset.
type emptyStreak struct {
	offset int64
	since  time.Time
}

// add records an empty response and reports whether the streak has lasted for emptyFor.
func (s *emptyStreak) add(offset int64, throttled bool) bool {
	if throttled || s.since.IsZero() || s.offset != offset {
		*s = emptyStreak{offset, time.Now()}
	}
	return time.Since(s.since) >= emptyFor
}
