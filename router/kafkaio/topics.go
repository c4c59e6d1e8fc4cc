package kafkaio

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/topiclog"
)

// topic is the immutable metadata of a topic. look replaces it.
type topic struct {
	topiclog.Topic
	maxBytes  int  // of one batch
	guessed   bool // maxBytes is the default because DescribeConfigs has not succeeded yet
	assumed   bool // maxBytes is the default because DescribeConfigs is denied
	compacted bool // records need a key
	reserved  bool // see Egress.reserved
	codec     string
	missing   int       // consecutive refreshes, goneInterval apart, that missed it
	missed    time.Time // time of the last of those
}

// has reports whether a partition exists, even without a leader. t is nil for a missing topic.
func (t *topic) has(partition int32) bool { return t != nil && int(partition) < len(t.Leaders) }

// fewTopics is the number up to which a linear search beats a map lookup.
const fewTopics = 8

// topics is the cached metadata of an egress.
type topics struct {
	byName map[string]*topic
	few    []*topic         // the same topics, or none if there are more than fewTopics
	unsure map[string]error // unknown topics whose last response was inconclusive
	absent map[string]bool  // missing or denied, by the last conclusive response
}

func newTopics(byName map[string]*topic) *topics {
	t := &topics{byName: byName}
	if len(byName) <= fewTopics {
		t.few = slices.Collect(maps.Values(byName))
	}
	return t
}

func (t *topics) of(name []byte) *topic {
	for _, one := range t.few {
		if one.Name == string(name) {
			return one
		}
	}
	if len(t.few) > 0 {
		return nil
	}
	return t.byName[string(name)]
}

// refresh keeps the topics and the marker ends current while the egress is in use.
func (e *Egress) refresh(ctx context.Context) error {
	e.hold()
	defer e.release()
	defer e.activity.refreshed()
	listed := time.Now()
	for failures, doubts := 0, 0; ; {
		wait := router.DiscoveryInterval
		err := e.look(ctx)
		e.activity.refreshed()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			if kconn.IsAuth(err) || errors.Is(err, router.ErrOtherCluster) {
				return kconn.AuthError(err)
			}
			failures++
			wait = kconn.Backoff(failures + 5)
		} else {
			failures = 0
			if time.Since(listed) >= markerEndInterval {
				listed = time.Now()
				e.listMarkerEnds(ctx)
			}
			if e.misses() {
				wait = goneInterval
			}
			if e.doubts() {
				wait, doubts = min(wait, lookInterval<<doubts), min(doubts+1, doubtSteps)
			} else {
				doubts = 0
			}
		}
		if wait == router.DiscoveryInterval {
			err = e.awaitLook(ctx)
		} else {
			err = e.pause(ctx, wait)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// misses reports whether the last refresh missed a known topic.
func (e *Egress) misses() bool {
	known := e.topics.Load()
	if known == nil {
		return false
	}
	for _, t := range known.byName {
		if t.missing > 0 {
			return true
		}
	}
	return false
}

// doubts reports whether the last refresh left a topic's existence or size limit unknown.
func (e *Egress) doubts() bool {
	known := e.topics.Load()
	if known == nil {
		return false
	}
	for _, t := range known.byName {
		if t.guessed {
			return true
		}
	}
	return len(known.unsure) > 0
}

// unsure returns the inconclusive error that the last refresh got for an unknown topic, or nil.
func (e *Egress) unsure(name string) error {
	if known := e.topics.Load(); known != nil {
		return known.unsure[name]
	}
	return nil
}

// lacks reports whether the last refresh showed that a partition does not exist.
func (e *Egress) lacks(key partitionKey) bool {
	return !e.known(key.topic).has(key.id) && e.unsure(key.topic) == nil
}

// known returns a topic's cached metadata, or nil.
func (e *Egress) known(name string) *topic {
	if m := e.topics.Load(); m != nil {
		return m.byName[name]
	}
	return nil
}

// denied returns the authorization error for a topic, or nil.
func (e *Egress) denied(name string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.refusals[name]
}

// unknown returns the error for a missing partition of a topic.
func (e *Egress) unknown(name string) error {
	if err := e.denied(name); err != nil {
		return err
	}
	return kerr.UnknownTopicOrPartition
}

// want adds an undeclared topic to future refreshes, such as one that an older version wrote to.
func (e *Egress) want(name string) {
	e.mu.Lock()
	e.extra[name] = true
	e.mu.Unlock()
}

// look refreshes topic IDs, leaders and limits, and creates missing topics. Calls are serialized.
func (e *Egress) look(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	select {
	case e.looking <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-e.looking }()
	e.hold()
	defer e.release()
	e.mu.Lock()
	names := slices.Collect(maps.Keys(e.extra))
	e.mu.Unlock()
	for name := range e.declared {
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil
	}
	for try := 1; ; try++ {
		topics, err := e.cluster.Metadata(ctx, e.cl, names)
		if err != nil {
			return err
		}
		created := false
		for _, t := range e.declared {
			if t.Create > 0 && errors.Is(topics[t.Name].Err, kerr.UnknownTopicOrPartition) {
				if err := admin.CreateTopic(ctx, e.adm, t.Name, t.Create, nil); err != nil {
					return err
				}
				created = true
			}
		}
		if !created {
			e.learn(ctx, topics)
			return nil
		}
		if err := kconn.Pause(ctx, try+3); err != nil {
			return err
		}
	}
}

// learn replaces the cached metadata. A topic keeps its entry after a transient error. One that
// seems absent keeps it for goneRounds, because a starting broker has incomplete metadata.
func (e *Egress) learn(ctx context.Context, topics map[string]kconn.TopicMetadata) {
	before, after, refusals := e.topics.Load(), map[string]*topic{}, map[string]error{}
	unsure, absent := map[string]error{}, map[string]bool{}
	var unsized []string
	due := time.Since(e.described) >= limitInterval
	if due {
		e.described = time.Now()
	}
	for name, s := range topics {
		var old *topic
		if before != nil {
			old = before.byName[name]
		}
		if s.Err != nil {
			switch {
			case old == nil && s.Unsure():
				unsure[name], absent[name] = s.Err, before != nil && before.absent[name]
			case old == nil || kconn.IsAuth(s.Err):
				absent[name] = true
			case !errors.Is(s.Err, kerr.UnknownTopicOrPartition):
				after[name] = old
			case time.Since(old.missed) < goneInterval:
				after[name] = old
			case old.missing+1 < goneRounds:
				missed := *old
				missed.missing, missed.missed = old.missing+1, time.Now()
				after[name] = &missed
			default:
				absent[name] = true
			}
			if kconn.IsAuth(s.Err) {
				refusals[name] = s.Err
			}
			continue
		}
		t := e.update(name, old, s)
		if t.guessed || due {
			unsized = append(unsized, name)
		}
		after[name] = t
	}
	if len(unsized) > 0 {
		e.describe(ctx, unsized, after, topics[e.markerTopic()].Replicas)
	}
	e.mu.Lock()
	e.refusals = refusals
	e.mu.Unlock()
	learnt := newTopics(after)
	learnt.unsure, learnt.absent = unsure, absent
	e.topics.Store(learnt)
}

// update returns the entry of an existing topic. It keeps the settings of old, which may be nil.
func (e *Egress) update(name string, old *topic, s kconn.TopicMetadata) *topic {
	t := &topic{Topic: topiclog.Topic{Name: name, ID: s.ID, Leaders: s.Leaders}, maxBytes: defaultMaxBytes, guessed: true, reserved: e.reserved(name)}
	if old != nil && old.ID == s.ID {
		t.maxBytes, t.guessed, t.assumed, t.compacted = old.maxBytes, old.guessed, old.assumed, old.compacted
	}
	declared, ok := e.declared[name]
	if t.codec = declared.Compression; !ok && !t.reserved {
		t.codec = e.cfg.AnyCompression
	}
	if declared.Create > 0 && s.Replicas < e.possibleReplicas() {
		e.warnOnce("replicas of "+name, "topic has too few replicas: a broker failure can block all output of the job; add replicas",
			"topic", name, "replicas", s.Replicas, "want", e.possibleReplicas())
	}
	return t
}

// describe fills in the settings of topics that are not yet shared with other goroutines. After a
// failure the topics keep their previous settings, and a later look asks again.
func (e *Egress) describe(ctx context.Context, names []string, topics map[string]*topic, markerReplicas int) {
	configs, err := admin.DescribeConfigs(ctx, e.cl, names...)
	if err != nil {
		return
	}
	for _, name := range names {
		switch t, config := topics[name], configs[name]; {
		case config.Err == nil:
			t.guessed, t.assumed, t.compacted = false, false, strings.Contains(config.Values["cleanup.policy"], "compact")
			if n, err := strconv.Atoi(config.Values["max.message.bytes"]); err == nil {
				t.maxBytes = n
			}
			if name == e.markerTopic() {
				e.examineMarkers(config.Values, markerReplicas)
			}
		case kconn.IsAuth(config.Err) && t.guessed:
			t.guessed, t.assumed = false, true
			e.cfg.Log.Warn("cannot read the topic's settings, assuming Kafka's defaults; grant DescribeConfigs on it",
				"topic", name, "max.message.bytes", t.maxBytes)
		}
	}
}
