package kafkaio

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// offsetPoll is the interval between ListOffsets requests. It adds to the time to wake a job.
	offsetPoll = 250 * time.Millisecond
	// watchedMetadataAge is how long a new topic or partition may go unnoticed.
	watchedMetadataAge = 5 * time.Second
	// offsetWatchTimeout is how long offsets may be unavailable before Await fails. The job then wakes,
	// because its TaskManagers may be able to read them.
	offsetWatchTimeout = 10 * time.Second
)

// OffsetWatcher waits for new records on behalf of ingresses that are not running. They share one
// client and one ListOffsets request per broker, and no record is fetched.
type OffsetWatcher struct {
	client *kgo.Client
	except []string

	mu      sync.Mutex // guards watches
	watches map[*offsetWatch]bool
}

// offsetWatch is one call of Await. Run owns its fields.
type offsetWatch struct {
	rules     rules
	positions map[partitionKey]router.Position
	topics    map[string]kconn.TopicMetadata // those that the rules match; nil before the first poll
	healthy   time.Time                      // when all offsets were last known
	result    chan error                     // capacity 1
}

// NewOffsetWatcher returns a watcher, on which Run must be called. Patterns do not match the topics
// in except.
func NewOffsetWatcher(cfg WatchConfig, except []string, log *slog.Logger) (*OffsetWatcher, error) {
	opts, err := kconn.Options(cfg.Cluster, cfg.Secrets, "weir-wake", kconn.NewMonitor(log), cfg.Dial)
	if err != nil {
		return nil, fmt.Errorf("watch offsets: %w", err)
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("watch offsets: %w", err)
	}
	return &OffsetWatcher{client: client, except: except, watches: map[*offsetWatch]bool{}}, nil
}

// Await returns nil when the last stable offset of a partition is after its position, or a topic
// has been recreated. A partition without a position starts at 0.
func (o *OffsetWatcher) Await(ctx context.Context, in *functions.Ingress, positions []router.Position) error {
	rules, err := compileRules(in.Topics, append([]string{markerTopic, in.Invalid.DeadLetter}, o.except...))
	if err != nil {
		return err
	}
	w := &offsetWatch{rules: rules, positions: map[partitionKey]router.Position{}, healthy: time.Now(), result: make(chan error, 1)}
	for _, p := range positions {
		w.positions[partitionKey{p.Topic, p.ID}] = p
	}
	o.mu.Lock()
	o.watches[w] = true
	o.mu.Unlock()
	defer o.remove(w)
	select {
	case err := <-w.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o *OffsetWatcher) remove(w *offsetWatch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.watches, w)
}

// Run polls until ctx ends, and then closes the client.
func (o *OffsetWatcher) Run(ctx context.Context) {
	defer o.client.Close()
	var discovered time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(offsetPoll):
		}
		o.mu.Lock()
		watches := slices.Collect(maps.Keys(o.watches))
		o.mu.Unlock()
		if len(watches) == 0 {
			continue
		}
		var discoveryErr error
		if time.Since(discovered) >= watchedMetadataAge || slices.ContainsFunc(watches, func(w *offsetWatch) bool { return w.topics == nil }) {
			if discoveryErr = o.discover(ctx, watches); discoveryErr == nil {
				discovered = time.Now()
			}
		}
		ends, listErr := o.stableOffsets(ctx, watches)
		for _, w := range watches {
			found, err := w.check(ends, listErr)
			if err = cmp.Or(discoveryErr, err); err == nil || found {
				w.healthy, err = time.Now(), nil
			}
			if found || time.Since(w.healthy) >= offsetWatchTimeout {
				o.remove(w)
				w.result <- err
			}
		}
	}
}

// discover updates the topics of each watch.
func (o *OffsetWatcher) discover(ctx context.Context, watches []*offsetWatch) error {
	ctx, cancel := context.WithTimeout(ctx, watchedMetadataAge)
	defer cancel()
	var names []string
	for _, w := range watches {
		if w.rules.names() == nil { // a pattern needs all topics
			names = nil
			break
		}
		names = append(names, w.rules.names()...)
	}
	slices.Sort(names)
	topics, err := kconn.Metadata(ctx, o.client, slices.Compact(names))
	if err != nil {
		return err
	}
	for _, w := range watches {
		w.topics = map[string]kconn.TopicMetadata{}
		for name, t := range topics {
			if !t.Internal && w.rules.match(name) >= 0 {
				w.topics[name] = t
			}
		}
	}
	return nil
}

// stableOffsets returns the last stable offsets of all watched partitions. If there is an error,
// some are missing.
func (o *OffsetWatcher) stableOffsets(ctx context.Context, watches []*offsetWatch) (ends map[partitionKey]int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, watchedMetadataAge)
	defer cancel()
	request, seen := kmsg.NewPtrListOffsetsRequest(), map[string]bool{}
	request.IsolationLevel = 1 // read_committed
	for _, w := range watches {
		for name, t := range w.topics {
			if seen[name] || len(t.Leaders) == 0 {
				continue
			}
			seen[name] = true
			topic := kmsg.ListOffsetsRequestTopic{Topic: name}
			for id := range t.Leaders {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				p.Partition, p.Timestamp = int32(id), -1 // latest
				topic.Partitions = append(topic.Partitions, p)
			}
			request.Topics = append(request.Topics, topic)
		}
	}
	if len(request.Topics) == 0 {
		return nil, nil
	}
	ends = map[partitionKey]int64{}
	for _, shard := range o.client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			err = shard.Err
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); p.ErrorCode == 0 && p.Offset >= 0 {
					ends[partitionKey{t.Topic, p.Partition}] = p.Offset
				}
			}
		}
	}
	return ends, err
}

// check reports whether there is something to read, or returns an error if an offset is unknown.
func (w *offsetWatch) check(ends map[partitionKey]int64, listErr error) (found bool, err error) {
	for _, r := range w.rules {
		if t := w.topics[r.topic]; r.pattern == nil && len(t.Leaders) == 0 {
			err = unanswered("end", partitionKey{topic: r.topic}, t.Err)
		}
	}
	for name, t := range w.topics {
		for id := range t.Leaders {
			key := partitionKey{name, int32(id)}
			at := w.positions[key]
			switch end, known := ends[key]; {
			case !known:
				err = unanswered("end", key, listErr)
			case end > at.Offset, at.TopicID != t.ID && at.TopicID != [16]byte{} && t.ID != [16]byte{}:
				return true, nil
			case end < at.Offset: // the log was truncated, so the next record has a lower offset
				at.Offset = end
				w.positions[key] = at
			}
		}
	}
	return false, err
}
