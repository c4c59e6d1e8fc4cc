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

// topic is what is known of a topic: never changed, replaced by the next look.
type topic struct {
	topiclog.Topic
	maxBytes  int  // of one batch
	guessed   bool // maxBytes is the default: brokers have neither told it nor refused to
	assumed   bool // maxBytes is the default because DescribeConfigs is denied
	compacted bool // records need a key
	reserved  bool // see Egress.reserved
	codec     string
	missing   int       // looks in a row, goneInterval apart, that have not found it
	missed    time.Time // when the last of those was
}

// has says whether a partition was there when last seen, be it without a leader. nil is a topic that was not.
func (t *topic) has(partition int32) bool { return t != nil && int(partition) < len(t.Leaders) }

// fewTopics are faster found one after the other than by a hash of the name.
const fewTopics = 8

// topics are all that were there when last seen.
type topics struct {
	byName map[string]*topic
	few    []*topic         // all, or none when they are more than fewTopics
	unsure map[string]error // not among them, and what the last answer has said in the place of whether they are there
	absent map[string]bool  // not among them by the last answer that was clear: not there, or not to be seen
}

func newTopics(byName map[string]*topic) *topics {
	t := &topics{byName: byName}
	if len(byName) <= fewTopics {
		t.few = slices.Collect(maps.Values(byName))
	}
	return t
}

// of is the topic of that name, or nil.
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
			if kconn.IsAuth(err) {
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

// misses says whether a topic was there before the last look.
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

// doubts says whether the last look has left open if a topic is there, or what it takes.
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

// unsure is what the last look was told of a topic that is not known, when that leaves open whether it is there.
func (e *Egress) unsure(name string) error {
	if known := e.topics.Load(); known != nil {
		return known.unsure[name]
	}
	return nil
}

// lacks says that the last look has found that a partition is not there.
func (e *Egress) lacks(key partitionKey) bool {
	return !e.known(key.topic).has(key.id) && e.unsure(key.topic) == nil
}

// known is a topic as last seen, or nil.
func (e *Egress) known(name string) *topic {
	if m := e.topics.Load(); m != nil {
		return m.byName[name]
	}
	return nil
}

// denied is why a topic is not known, when this identity may not see it.
func (e *Egress) denied(name string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.refusals[name]
}

// unknown is why a partition of a topic is not known.
func (e *Egress) unknown(name string) error {
	if err := e.denied(name); err != nil {
		return err
	}
	return kerr.UnknownTopicOrPartition
}

// want makes look ask for a topic that is not declared: an older version of the job wrote to it.
func (e *Egress) want(name string) {
	e.mu.Lock()
	e.extra[name] = true
	e.mu.Unlock()
}

// look asks for the topics' ids, leaders and limits, and creates declared ones that do not exist. One caller at a time.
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
		topics, err := kconn.Metadata(ctx, e.cl, names)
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

// learn replaces what is known by what the metadata says. A topic whose answer is an error that heals keeps its entry, and one that seems
// to be absent keeps it for as long as an ingress waits: a broker that has just started answers from metadata that it is still loading.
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
