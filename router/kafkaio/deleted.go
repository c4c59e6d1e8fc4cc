package kafkaio

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// deletedAfter is how long a topic must be missing, or have another ID, to count as deleted.
	deletedAfter = (goneRounds - 1) * goneInterval
	// forgetAfter is how long the offsets of a deleted topic stay in checkpoints. A topic also
	// disappears from metadata while an ACL or a lagging broker hides it, and must not be read
	// again from the start when it reappears.
	forgetAfter = time.Hour
)

// DeletedTopics returns the topics of a pattern that were deleted within the last hour while this
// ingress was reading them. It is safe for concurrent use.
func (i *Ingress) DeletedTopics() []string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Sorted(maps.Keys(i.deleted))
}

// mayDisappear reports whether the job continues if a topic is deleted. That needs a topic ID, to
// recognize a re-created topic. A bounded ingress fails, because its result would be incomplete.
func (i *Ingress) mayDisappear(topic string, id [16]byte) bool {
	rule := i.rules.match(topic)
	return rule >= 0 && i.rules[rule].pattern != nil && id != [16]byte{} && i.cfg.Ingress.Bounded == nil
}

// dropDeleted stops reading the deleted topics of a pattern, and removes the partitions of
// re-created ones so that discovery finds them as new. It removes topics that are still undecided
// from topics, and reports whether there are any, and whether one of them has another ID.
//
// Each partition is compared on its own, because a checkpoint can hold offsets of both the old and
// the new topic.
func (i *Ingress) dropDeleted(topics map[string]kconn.TopicMetadata) (waiting, replaced bool) {
	maps.DeleteFunc(i.finder.ids, i.mayDisappear) // exempts them from the checks for named topics
	var undecided, stopped []string
	i.mu.Lock()
	for key, src := range i.sources {
		t, exists := topics[key.topic]
		exists = exists && !errors.Is(t.Err, kerr.UnknownTopicOrPartition)
		switch {
		case !i.mayDisappear(key.topic, src.start.TopicID), exists && t.Err != nil:
		case exists && (t.ID == src.start.TopicID || t.ID == [16]byte{}):
			src.missingSince, src.deleted = time.Time{}, false
		case src.missingSince.IsZero():
			src.missingSince = time.Now()
			fallthrough
		case time.Since(src.missingSince) < deletedAfter, src.busy:
			i.assign(src, -1, src.epoch)
			undecided = append(undecided, key.topic)
			replaced = replaced || exists
		default:
			if !src.deleted {
				i.stopReading(src)
				stopped = append(stopped, key.topic)
			}
			if exists {
				i.remove(key)
			}
		}
	}
	i.mu.Unlock()
	for _, name := range undecided {
		delete(topics, name)
	}
	slices.Sort(stopped)
	for _, name := range slices.Compact(stopped) {
		i.cfg.Log.Warn("a topic that matches the pattern was deleted; any unread records in it are lost", "topic", name,
			"warning", "input-lost", "subject", i.cfg.Ingress.ID)
		if i.library != nil {
			i.library.purge(name)
		}
	}
	return len(undecided) > 0, replaced
}

// stopReading marks a partition as deleted. The caller holds mu.
func (i *Ingress) stopReading(src *source) {
	src.deleted, src.failures = true, 0
	i.assign(src, -1, src.epoch)
	delete(i.offsets, src.key())
	if i.finder.resume[src.key()] {
		return // not read since the restore
	}
	i.deleted[src.start.Topic] = time.Now()
	if i.library == nil { // an empty fetch resets the task's lag for the partition
		last := portion{src: src, batches: []held{{end: src.at}}, end: src.at, highWater: src.at.offset}
		i.queue = append(i.queue, &delivery{from: &fetcher{}, parts: []portion{last}})
		token(i.ready)
	}
}

// remove drops a partition and its offset. The caller holds mu.
func (i *Ingress) remove(key partitionKey) {
	delete(i.sources, key)
	delete(i.finder.resume, key)
}

// forgetDeleted drops the offsets of topics that were deleted long ago. It asks for them by name,
// because only then does Kafka distinguish a missing topic from one that an ACL hides.
func (i *Ingress) forgetDeleted(ctx context.Context) error {
	expired := map[string][]partitionKey{}
	i.mu.Lock()
	maps.DeleteFunc(i.deleted, func(_ string, at time.Time) bool { return time.Since(at) >= forgetAfter })
	for key, src := range i.sources {
		if src.deleted && time.Since(src.missingSince) >= forgetAfter {
			expired[key.topic] = append(expired[key.topic], key)
		}
	}
	i.mu.Unlock()
	if len(expired) == 0 {
		return nil
	}
	topics, err := i.cluster.Metadata(ctx, i.cl, slices.Collect(maps.Keys(expired)))
	if err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	for name, keys := range expired {
		if errors.Is(topics[name].Err, kerr.UnknownTopicOrPartition) {
			for _, key := range keys {
				i.remove(key)
			}
		}
	}
	return nil
}
