package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// commitInterval is the minimum interval between group offset commits. Lag tools poll less often.
const commitInterval = time.Second

// resolve stores the start offsets of partitions without a position in finder.offsets. It returns
// an error if any stays unknown, for example for lack of a leader.
func (i *Ingress) resolve(ctx context.Context, found []partitionKey) error {
	i.finder.offsets = map[partitionKey]int64{}
	var fresh []partitionKey
	topics := map[string]bool{}
	for _, key := range found {
		if i.sources[key] == nil {
			fresh = append(fresh, key)
			topics[key.topic] = true
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	starts, err := i.starts(ctx, slices.Collect(maps.Keys(topics)), fresh)
	var missing error
	for _, key := range fresh {
		at, ok := starts[key]
		if !ok {
			missing = unanswered("start", key, err)
			continue
		}
		if i.finder.started && at > 0 {
			i.cfg.Log.Warn("retention deleted records before the partition was discovered", "topic", key.topic, "partition", key.id, "records", at,
				"warning", "input-lost", "subject", i.cfg.Ingress.ID)
		}
		i.finder.offsets[key] = at
	}
	return missing
}

// unanswered returns the error for an offset that could not be listed.
func unanswered(what string, key partitionKey, err error) error {
	if err == nil {
		err = kerr.UnknownTopicOrPartition
	}
	return fmt.Errorf("%s offset of %s[%d]: %w", what, key.topic, key.id, err)
}

// starts returns the configured start offsets, or the log start for partitions that appeared later.
// After an error, the result may be partial.
func (i *Ingress) starts(ctx context.Context, topics []string, fresh []partitionKey) (map[partitionKey]int64, error) {
	start := i.cfg.Ingress.Start
	if i.finder.started {
		start.Type = ""
	}
	switch start.Type {
	case "", "earliest":
		return listed(i.adm.ListStartOffsets(ctx, topics...))
	case "latest":
		return listed(i.adm.ListEndOffsets(ctx, topics...))
	case "timestamp":
		return listed(i.adm.ListOffsetsAfterMilli(ctx, start.Time.UnixMilli(), topics...))
	case "group-offsets":
		return i.groupOffsets(ctx, topics, fresh)
	case "specific-offsets":
		chosen, err := i.groupOffsets(ctx, topics, fresh)
		for _, key := range fresh {
			if at, ok := start.Offsets[fmt.Sprintf("%s/%d", key.topic, key.id)]; ok && chosen != nil {
				chosen[key] = at
			}
		}
		return chosen, err
	}
	return nil, fmt.Errorf("%w: type %q", router.ErrStart, start.Type)
}

// listed converts offsets to a map. It omits failed partitions, and returns the cause.
func listed(l kadm.ListedOffsets, err error) (map[partitionKey]int64, error) {
	if err == nil {
		err = l.Error()
	}
	if err != nil {
		err = fmt.Errorf("list offsets: %w", err)
	}
	m := map[partitionKey]int64{}
	l.Each(func(o kadm.ListedOffset) {
		if o.Err == nil && o.Offset >= 0 { // -1: no record at or after the timestamp, and no end offset
			m[partitionKey{o.Topic, o.Partition}] = o.Offset
		}
	})
	return m, err
}

// groupOffsets returns the consumer group's committed offsets. Like auto.offset.reset, the reset
// position replaces an offset that is missing or outside the log.
func (i *Ingress) groupOffsets(ctx context.Context, topics []string, fresh []partitionKey) (map[partitionKey]int64, error) {
	// The offsets come first: a consumer that is still running could commit past an older log end.
	group := i.cfg.Ingress.Group
	var offsets kadm.OffsetResponses
	if group != "" {
		var err error
		if offsets, err = i.adm.FetchOffsets(ctx, group); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("fetch offsets of group %s: %w", group, err)
		}
	}
	starts, startsErr := listed(i.adm.ListStartOffsets(ctx, topics...))
	ends, endsErr := listed(i.adm.ListEndOffsets(ctx, topics...))
	reset, instead := starts, "starting at the earliest offset, so records that were already processed may repeat"
	if i.cfg.Ingress.Start.Reset == "latest" {
		reset, instead = ends, "starting at the latest offset, so existing records are skipped"
	}
	chosen := map[partitionKey]int64{}
	var missing []partitionKey
	for _, key := range fresh {
		start, hasStart := starts[key]
		end, hasEnd := ends[key]
		switch o, ok := offsets.Lookup(key.topic, key.id); {
		case o.Err != nil:
			return nil, fmt.Errorf("offset of group %s in %s[%d]: %w", group, key.topic, key.id, o.Err)
		case !hasStart || !hasEnd:
		case !ok || o.At < 0:
			chosen[key] = reset[key]
			missing = append(missing, key)
		case o.At < start || o.At > end:
			chosen[key] = reset[key]
			i.cfg.Log.Warn("the group's committed offset is outside the log; using autoOffsetResetPosition",
				"group", group, "topic", key.topic, "partition", key.id, "committed", o.At, "offset", reset[key],
				"warning", "offset-reset", "subject", i.cfg.Ingress.ID)
		default:
			chosen[key] = o.At
		}
	}
	if len(missing) > 0 && group != "" && i.cfg.Ingress.Start.Type == "group-offsets" {
		i.cfg.Log.Warn("the consumer group has no offset for one or more partitions; "+instead+"; check consumerGroupId and autoOffsetResetPosition",
			"group", group, "topic", missing[0].topic, "partition", missing[0].id, "warning", "offset-reset", "subject", i.cfg.Ingress.ID)
	}
	return chosen, cmp.Or(startsErr, endsErr)
}

// warnOfNewTopics reports the named topics that a start at group-offsets does not find.
func (i *Ingress) warnOfNewTopics(topics map[string]kconn.TopicMetadata) {
	if i.finder.started || i.cfg.Ingress.Start.Type != "group-offsets" {
		return
	}
	for _, r := range i.rules {
		if r.pattern == nil && len(topics[r.topic].Leaders) == 0 {
			i.cfg.Log.Warn("the consumer group has no offsets for a new topic; starting at the earliest offset",
				"group", i.cfg.Ingress.Group, "topic", r.topic, "warning", "offset-reset", "subject", i.cfg.Ingress.ID)
		}
	}
}

// Committed implements router.Ingress.
func (i *Ingress) Committed(positions []router.Position) {
	if i.cfg.Ingress.Group == "" {
		return
	}
	i.mu.Lock()
	for _, p := range positions {
		key := partitionKey{p.Topic, p.ID}
		src := i.sources[key]
		deleted := src != nil && i.topicDeleted(src, p)
		if p.Ingress == i.cfg.Ingress.ID && !deleted {
			i.offsets[key], i.checkpointed[key] = p, p
		}
	}
	i.mu.Unlock()
	token(i.dirty)
	token(i.used)
}

// topicDeleted reports whether p belongs to a topic that a pattern has lost. The caller holds mu.
func (i *Ingress) topicDeleted(src *source, p router.Position) bool {
	return i.mayDisappear(p.Topic, p.TopicID) && (src.deleted || src.start.TopicID != p.TopicID)
}

// commitOffsets commits checkpointed offsets to the consumer group, for lag tools and later jobs.
// It logs a failure once, retries, and makes a final commit when ctx ends.
func (i *Ingress) commitOffsets(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-i.dirty:
		case <-ctx.Done():
		}
		ending := ctx.Err() != nil // this is the last try, whichever case was selected
		err := i.tellGroup(ctx)
		if (err != nil) != failing {
			if failing = err != nil; failing {
				i.cfg.Log.Warn("cannot commit offsets to the consumer group; lag tools will show stale values", "group", i.cfg.Ingress.Group, "err", err)
			}
		}
		if ending {
			return nil
		}
		backoff.Sleep(ctx, commitInterval)
	}
}

// tellGroup commits the pending offsets of the partitions whose topic ID discovery has verified. On
// a mirror, they would replace the translated ones. It ignores cancellation, and has its own short
// timeout.
func (i *Ingress) tellGroup(ctx context.Context) error {
	i.mu.Lock()
	waiting := maps.Clone(i.offsets)
	maps.DeleteFunc(waiting, func(key partitionKey, _ router.Position) bool { return i.finder.resume[key] })
	i.mu.Unlock()
	if len(waiting) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*commitInterval)
	defer cancel()
	var answer kadm.OffsetResponses
	err := i.cluster.Verify(ctx, i.cl)
	if err == nil {
		answer, err = i.adm.CommitOffsets(ctx, i.cfg.Ingress.Group, offsetsOf(waiting))
	}
	if err == nil {
		i.mu.Lock()
		maps.DeleteFunc(i.offsets, func(key partitionKey, p router.Position) bool {
			told, ok := answer.Lookup(key.topic, key.id)
			return ok && told.Err == nil && p == waiting[key]
		})
		i.mu.Unlock()
		err = answer.Error()
	}
	if err != nil && kconn.Retriable(err) { // otherwise they go with the next or the final commit
		token(i.dirty)
		token(i.used)
	}
	return err
}

func offsetsOf(positions map[partitionKey]router.Position) kadm.Offsets {
	offsets := kadm.Offsets{}
	for key, p := range positions {
		offsets.Add(kadm.Offset{Topic: key.topic, Partition: key.id, At: p.Offset, LeaderEpoch: p.LeaderEpoch})
	}
	return offsets
}
