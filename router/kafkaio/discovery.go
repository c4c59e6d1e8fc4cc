package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// goneRounds is how many consecutive rounds must miss a topic before it counts as deleted,
	// because a starting broker responds from incomplete metadata.
	goneRounds = 5
	// goneInterval is the least time between those rounds, and how often a new topic is sought.
	goneInterval = time.Second
	// failuresSaid is the consecutive failure that is logged. Earlier ones are usually transient,
	// and kconn.Monitor logs connection failures itself.
	failuresSaid = 5
	// lookInterval rate-limits on-demand metadata refreshes, which every failed fetch requests.
	lookInterval = 100 * time.Millisecond
	// headlessSteps is how often the wait doubles while a partition has no leader, up to 1.6 s.
	// Most elections end within the first wait, and a long outage needs no 10 requests a second.
	headlessSteps = 4
)

// rules say which topics an ingress reads.
type rules []rule

type rule struct {
	topic   string
	pattern *regexp.Regexp
	except  []string // topics that the pattern does not match
	create  int
}

func compileRules(topics []functions.IngressTopic, except []string) (rules, error) {
	var r rules
	for n, t := range topics {
		one := rule{topic: t.Topic, create: t.Create}
		if t.Pattern != "" {
			re, err := regexp.Compile("^(?:" + t.Pattern + ")$")
			if err != nil {
				return nil, fmt.Errorf("topics[%d].pattern: %w", n, err)
			}
			one.pattern, one.except = re, except
		} else if t.Topic == "" {
			return nil, fmt.Errorf("topics[%d] has neither topic nor pattern", n)
		}
		r = append(r, one)
	}
	if len(r) == 0 {
		return nil, errors.New("no topics are configured")
	}
	return r, nil
}

// match returns the index of a topic's rule, or -1. A name takes precedence over a pattern.
func (r rules) match(topic string) int {
	found := -1
	for n, one := range r {
		switch {
		case one.pattern == nil && one.topic == topic:
			return n
		case one.pattern != nil && found < 0 && one.pattern.MatchString(topic) && !slices.Contains(one.except, topic) && !ownTopic.MatchString(topic):
			found = n
		}
	}
	return found
}

// names returns the topics to request metadata for, or nil (all topics) if there is a pattern.
func (r rules) names() []string {
	var names []string
	for _, one := range r {
		if one.pattern != nil {
			return nil
		}
		names = append(names, one.topic)
	}
	return names
}

// finder is the state of discovery between rounds.
type finder struct {
	started  bool                   // a partition without a position is new, and starts at the beginning
	ids      map[string][16]byte    // topic IDs, from the checkpoint or the first round
	resume   map[partitionKey]bool  // restored from the checkpoint, and not verified yet; changes under mu
	missing  map[string]int         // consecutive rounds, goneInterval apart, that missed a topic in use
	counted  time.Time              // the last of those rounds
	warned   map[string]bool        // topics that were logged as missing
	listed   int                    // partitions in the last metadata response
	headless int                    // consecutive rounds with a leaderless partition
	offsets  map[partitionKey]int64 // start offsets resolved in this round
	ends     map[partitionKey]int64 // end offsets resolved in this round, if bounded
}

// adopt restores this task's checkpointed positions, so that they are known before Kafka responds.
func (f *finder) adopt(i *Ingress, positions []router.Position) {
	f.ids, f.resume = map[string][16]byte{}, map[partitionKey]bool{}
	f.missing, f.warned = map[string]int{}, map[string]bool{}
	for _, p := range positions {
		rule := i.rules.match(p.Topic)
		if p.Ingress != i.cfg.Ingress.ID || rule < 0 {
			continue
		}
		f.ids[p.Topic], i.bounds.topics[p.Topic] = p.TopicID, true
		if i.cfg.Ingress.Bounded == nil {
			p.End = 0 // the ingress is no longer bounded
		}
		if key := (partitionKey{p.Topic, p.ID}); i.owns(key) {
			i.sources[key] = &source{start: p, rule: rule, at: mark{p.Offset, p.LeaderEpoch}, leader: -1, epoch: -1}
			f.resume[key] = true
		}
	}
}

// matchPositions matches the clusters of an ingress's positions. That includes topics which it no
// longer reads, because a mirror may have their records under another name.
func matchPositions(cluster *kconn.ClusterID, ingress string, positions []router.Position) error {
	for _, p := range positions {
		if p.Ingress != ingress {
			continue
		}
		if err := cluster.Match(p.Cluster); err != nil {
			return err
		}
	}
	return nil
}

// discover runs rounds of topic and partition discovery until ctx is done.
func (i *Ingress) discover(ctx context.Context) error {
	for failures := 0; ; {
		wait, err := i.survey(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, router.ErrTopicGone), errors.Is(err, router.ErrOtherCluster), errors.Is(err, router.ErrStart):
			return err
		case kconn.IsAuth(err):
			return kconn.AuthError(err)
		case err != nil:
			if failures++; failures == failuresSaid {
				i.cfg.Log.Warn("partition discovery failed; retrying", "err", err)
			}
			wait = kconn.Backoff(failures + 5) // from 32 ms: no commit waits for this
		default:
			failures = 0
		}
		i.mu.Lock()
		if failures == 0 || failures >= failuresSaid {
			i.problem = err
		}
		i.discovered = err == nil && wait == router.DiscoveryInterval
		i.mu.Unlock()
		i.awaitRound(ctx, wait, time.Now())
	}
}

// awaitRound waits until the next round is due, which is earlier if a refresh is requested.
func (i *Ingress) awaitRound(ctx context.Context, wait time.Duration, last time.Time) {
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return
		case <-ctx.Done():
			return
		case <-i.look:
			wait = min(wait, lookInterval)
		case <-i.surveyed:
			wait = min(wait, i.rules.surveyInterval(i.cfg.Tasks, i.finder.listed))
		}
		t.Reset(wait - time.Since(last))
	}
}

// round runs one round of discovery, and returns the delay until the next.
func (i *Ingress) round(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	topics, err := i.cluster.Metadata(ctx, i.cl, i.rules.names())
	if err != nil {
		return 0, err
	}
	undecided, replaced := i.dropDeleted(topics)
	wait, err := i.absent(ctx, topics)
	if err = errors.Join(err, i.forgetDeleted(ctx)); err != nil {
		return 0, err
	}
	if undecided {
		wait = min(wait, goneInterval)
	}
	var found []partitionKey
	i.finder.listed = 0
	for name, t := range topics {
		i.finder.listed += len(t.Leaders)
		rule := i.rules.match(name)
		if rule < 0 || t.Err != nil || t.Internal || len(t.Leaders) == 0 {
			continue
		}
		id := t.ID
		if was, ok := i.finder.ids[name]; ok && was != id && was != [16]byte{} && id != [16]byte{} {
			return 0, i.recreated(name, id, was)
		}
		i.finder.ids[name] = id
		for p := range t.Leaders {
			if key := (partitionKey{name, int32(p)}); i.owns(key) && (i.sources[key] == nil && !i.closed(name) || i.finder.resume[key]) {
				found = append(found, key)
			}
		}
	}
	missing := errors.Join(i.resolve(ctx, found), i.ends(ctx, found), i.unsure(topics))
	if missing != nil {
		found = slices.DeleteFunc(found, func(key partitionKey) bool { return !i.known(key) })
	}
	i.begin(found, topics, missing == nil, replaced || len(i.finder.missing) > 0)
	if i.lead(topics) {
		i.finder.headless = 0
	} else {
		wait = min(wait, lookInterval<<min(i.finder.headless, headlessSteps))
		i.finder.headless++
	}
	return wait, missing
}

// unsure returns an error if the first metadata leaves a topic's existence in doubt. If the topic
// exists, the configured start position must apply to it.
func (i *Ingress) unsure(topics map[string]kconn.TopicMetadata) error {
	for name, t := range topics {
		if !i.finder.started && t.Unsure() && i.rules.match(name) >= 0 {
			return fmt.Errorf("fetch metadata of topic %s: %w", name, t.Err)
		}
	}
	return nil
}

// together reports whether partitions without a position must all start at once. A configured start
// or bound applies to the partitions that exist when the ingress starts. Otherwise each starts at
// the beginning of its log, which it can do at any time.
func (i *Ingress) together() bool {
	start := i.cfg.Ingress.Start.Type
	return i.cfg.Ingress.Bounded != nil || !i.finder.started && start != "" && start != "earliest"
}

// known reports whether a partition can start while the offsets of others are unresolved.
func (i *Ingress) known(key partitionKey) bool {
	if src := i.sources[key]; src != nil {
		_, ends := i.finder.ends[key]
		return i.cfg.Ingress.Bounded == nil || src.start.End != 0 || ends
	}
	_, starts := i.finder.offsets[key]
	return starts && !i.together()
}

// absent handles missing topics that are in use or named. It returns a short wait if there are any.
func (i *Ingress) absent(ctx context.Context, topics map[string]kconn.TopicMetadata) (time.Duration, error) {
	wait := router.DiscoveryInterval
	counts := time.Since(i.finder.counted) >= goneInterval // on-demand rounds in between do not count
	if counts {
		i.finder.counted = time.Now()
	}
	there := func(name string) bool {
		s, ok := topics[name]
		return ok && s.Err == nil
	}
	for name := range i.finder.ids {
		if there(name) {
			delete(i.finder.missing, name)
			continue
		}
		if err := topics[name].Err; kconn.IsAuth(err) {
			return 0, fmt.Errorf("read topic %s: %w", name, kconn.AuthError(err))
		}
		wait = goneInterval
		if s, ok := topics[name]; ok && !errors.Is(s.Err, kerr.UnknownTopicOrPartition) {
			continue // a transient error
		}
		if counts {
			i.finder.missing[name]++
		}
		if i.finder.missing[name] >= goneRounds {
			return 0, fmt.Errorf("%w: topic %s does not exist; deploy without it, or create it and run %s", router.ErrTopicGone, name, i.setOffsets(name, "--to earliest"))
		}
	}
	for _, r := range i.rules {
		if r.pattern != nil || there(r.topic) {
			continue
		}
		if _, read := i.finder.ids[r.topic]; read {
			continue
		}
		wait = goneInterval
		if err := topics[r.topic].Err; kconn.IsAuth(err) {
			return 0, fmt.Errorf("read topic %s: %w", r.topic, kconn.AuthError(err))
		}
		if topics[r.topic].Unsure() {
			continue
		}
		if r.create > 0 {
			if err := admin.CreateTopic(ctx, i.adm, r.topic, r.create, nil); err != nil {
				return 0, err
			}
			admin.AwaitTopic(ctx, i.cl, r.topic)
			wait = kconn.Backoff(6)
			continue
		}
		if !i.finder.warned[r.topic] {
			i.finder.warned[r.topic] = true
			i.cfg.Log.Warn("topic does not exist, waiting for it", "topic", r.topic)
		}
	}
	return wait, nil
}

// begin adds the found partitions, so that Positions reports their start before any fetch. whole
// means that none is unresolved, and doubtful that later rounds may replace a position or fail.
func (i *Ingress) begin(found []partitionKey, topics map[string]kconn.TopicMetadata, whole, doubtful bool) {
	i.mu.Lock()
	for _, key := range found {
		if i.sources[key] == nil {
			start := router.Position{
				Partition: router.Partition{Ingress: i.cfg.Ingress.ID, Topic: key.topic, ID: key.id},
				TopicID:   i.finder.ids[key.topic], Offset: i.finder.offsets[key], LeaderEpoch: -1,
			}
			i.sources[key] = &source{start: start, rule: i.rules.match(key.topic), at: mark{start.Offset, -1}, leader: -1, epoch: -1}
		}
		i.sources[key].start.Cluster = i.cluster.String() // earlier releases stored none
		delete(i.finder.resume, key)
		i.bind(i.sources[key])
	}
	if whole {
		i.know(topics)
		i.warnOfNewTopics(topics)
		i.finder.started = true
	}
	// A topic that does not exist yet needs no start offset: it will start at 0. So will one that
	// only seems absent, as when a whole ZooKeeper-based cluster starts. Waiting for more responses
	// would be worse, because it would skip records written to a new topic meanwhile. A later
	// partition that has no leader yet needs no start offset either.
	was := i.settled
	i.settled, i.finder.offsets = whole || i.finder.started && i.cfg.Ingress.Bounded == nil, nil
	if doubtful && !was {
		// A job cannot sleep before its ingresses have settled. Otherwise a short idleAfter would end
		// every attempt before the decision, which takes deletedAfter.
		i.settled = false
	}
	if len(found) > 0 && len(i.offsets) > 0 {
		token(i.dirty) // they may have waited for this round
	}
	i.mu.Unlock()
	if len(found) > 0 || i.settled && !was {
		token(i.ready) // so that the task checkpoints the start offsets
	}
	if len(found) > 0 {
		slices.SortFunc(found, comparePartitions)
		i.cfg.Log.Info("reading partitions", "partitions", len(found), "first", fmt.Sprintf("%s[%d]", found[0].topic, found[0].id))
	}
}
