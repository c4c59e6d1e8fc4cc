package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// goneRounds is how often in a row a topic must be missing before it counts as deleted: a broker that has just started
	// answers from metadata that it is still loading.
	goneRounds = 5
	// goneInterval is the least time between those rounds, and the time between looks for a topic that does not exist yet.
	goneInterval = time.Second
	// failuresSaid is the failure in a row that is logged: one heals within a blink, and is said by the connection if
	// it is one.
	failuresSaid = 5
	// lookInterval is the least time between two looks that something asks for: partitions that fail and brokers that are
	// down ask often.
	lookInterval = 100 * time.Millisecond
	// headlessSteps is how often the wait doubles while a partition has no leader, to 1.6 s: most elections take less than
	// the first wait, and an outage of hours is no reason to ask ten times a second.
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

// match is the index of the rule for a topic, or -1. A name is stronger than a pattern.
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

// names are the topics to ask for; nil asks for all, which a pattern needs.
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

// finder is what discovery remembers between rounds.
type finder struct {
	started  bool                   // partitions without a position appeared later, and start at the beginning
	ids      map[string][16]byte    // of topics that are read, as the checkpoint or the first round said
	resume   map[partitionKey]bool  // has a position from the checkpoint and is not yet fetched from
	missing  map[string]int         // rounds in a row, goneInterval apart, in which a topic that is read was absent
	counted  time.Time              // the last of those rounds
	warned   map[string]bool        // topics that were said to be missing
	listed   int                    // partitions in the last metadata response
	headless int                    // rounds in a row in which a partition had no leader
	offsets  map[partitionKey]int64 // starts resolved in this round
	ends     map[partitionKey]int64 // of a bounded ingress, found in this round
}

// adopt takes the positions of the checkpoint that belong to this task, so that they are known before Kafka answers.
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
			p.End = 0 // the ingress had one once
		}
		if key := (partitionKey{p.Topic, p.ID}); i.owns(key) {
			i.sources[key] = &source{start: p, rule: rule, at: mark{p.Offset, p.LeaderEpoch}, leader: -1, epoch: -1}
			f.resume[key] = true
		}
	}
}

// discover looks for topics and partitions until ctx is done.
func (i *Ingress) discover(ctx context.Context) error {
	for failures := 0; ; {
		wait, err := i.survey(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, router.ErrTopicGone), errors.Is(err, router.ErrStart):
			return err
		case kconn.IsAuth(err):
			return kconn.AuthError(err)
		case err != nil:
			if failures++; failures == failuresSaid {
				i.cfg.Log.Warn("partition discovery failed; retrying", "err", err)
			}
			wait = kconn.Backoff(failures + 5) // from 32 ms: nobody waits for a commit here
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

// awaitRound waits between two looks at the cluster: for as long as wait, or until something asks for a look.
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

// round is one look at the cluster. It returns when to look next.
func (i *Ingress) round(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
	defer cancel()
	topics, err := kconn.Metadata(ctx, i.cl, i.rules.names())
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
			return 0, fmt.Errorf("%w: topic %s has ID %s, but the checkpointed offset belongs to ID %s", router.ErrTopicGone, name, kadm.TopicID(id), kadm.TopicID(was))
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

// unsure names a topic of which the answer leaves open whether it is there when the ingress begins: if so, what the job says of the start is meant for it.
func (i *Ingress) unsure(topics map[string]kconn.TopicMetadata) error {
	for name, t := range topics {
		if !i.finder.started && t.Unsure() && i.rules.match(name) >= 0 {
			return fmt.Errorf("fetch metadata of topic %s: %w", name, t.Err)
		}
	}
	return nil
}

// together says that partitions without a position begin when all of them can: what the job says of the start, or of the end, is meant for
// those that are there when the ingress begins. Others start at the beginning of their log, which they can do later as well.
func (i *Ingress) together() bool {
	start := i.cfg.Ingress.Start.Type
	return i.cfg.Ingress.Bounded != nil || !i.finder.started && start != "" && start != "earliest"
}

// known says whether a partition can begin though the start or the end of some is not known.
func (i *Ingress) known(key partitionKey) bool {
	if src := i.sources[key]; src != nil {
		_, ends := i.finder.ends[key]
		return i.cfg.Ingress.Bounded == nil || src.start.End != 0 || ends
	}
	_, starts := i.finder.offsets[key]
	return starts && !i.together()
}

// absent handles topics that are read, or wanted by name, and are not there. A short wait says that some are missing.
func (i *Ingress) absent(ctx context.Context, topics map[string]kconn.TopicMetadata) (time.Duration, error) {
	wait := router.DiscoveryInterval
	counts := time.Since(i.finder.counted) >= goneInterval // else something has asked for this look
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
			continue // the answer heals by itself
		}
		if counts {
			i.finder.missing[name]++
		}
		if i.finder.missing[name] >= goneRounds {
			return 0, fmt.Errorf("%w: topic %s does not exist", router.ErrTopicGone, name)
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

// begin fetches from the partitions found, after Positions tells where from. whole says that no other waits to begin.
// doubtful says that later rounds may replace a position or fail the job.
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
		delete(i.finder.resume, key)
		i.bind(i.sources[key])
	}
	if whole {
		i.know(topics)
		i.finder.started = true
	}
	// A topic that does not exist yet has no start to be resolved: it will begin at 0. So will one that only seems to be absent, as it can
	// while a whole cluster with ZooKeeper starts. Waiting for more answers would do more harm: what is written meanwhile to a topic that
	// is new would be skipped. Nor has a partition that appeared since, and has no leader yet.
	was := i.settled
	i.settled, i.finder.offsets = whole || i.finder.started && i.cfg.Ingress.Bounded == nil, nil
	if doubtful && !was {
		// A job cannot sleep before its ingresses have settled. Otherwise a short idleAfter would end
		// every attempt before the decision, which takes deletedAfter.
		i.settled = false
	}
	i.mu.Unlock()
	if len(found) > 0 || i.settled && !was {
		token(i.ready) // the task takes the starts into a checkpoint
	}
	if len(found) > 0 {
		slices.SortFunc(found, comparePartitions)
		i.cfg.Log.Info("reading partitions", "partitions", len(found), "first", fmt.Sprintf("%s[%d]", found[0].topic, found[0].id))
	}
}
