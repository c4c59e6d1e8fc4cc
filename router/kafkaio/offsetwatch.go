package kafkaio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// watchedMetadataAge is how long a new topic or partition may go unnoticed.
	watchedMetadataAge = 5 * time.Second
	// misconfiguredAfter is how long a topic must be missing, or the settings be refused, before Await
	// fails. A broker that has just started can respond in that way for a few seconds.
	misconfiguredAfter = 10 * time.Second
	// outageAfter is how long a watch must fail before it reports an outage.
	outageAfter = 10 * time.Second
)

// OffsetWatcher waits for new records on behalf of idle ingresses and those of sleeping jobs. They
// share one client, one Metadata request, and one pending Fetch request per broker.
type OffsetWatcher struct {
	client  *kgo.Client
	monitor *kconn.Monitor
	renewal *renewalPace
	except  []string
	log     *slog.Logger
	look    chan struct{}  // capacity 1: requests a discovery
	running sync.WaitGroup // the goroutines of Run

	mu      sync.Mutex // guards the fields below, and the changing fields of watches and pollers
	watches map[*offsetWatch]bool
	pollers map[int32]*poller      // by broker
	failing map[partitionKey]error // partitions whose last fetch failed
	err     error                  // of the last Metadata request
}

// offsetWatch waits for the input of one ingress.
type offsetWatch struct {
	rules     rules
	positions map[partitionKey]router.Position
	cluster   kconn.ClusterID // of the positions
	// owns selects the partitions of a running ingress, and is nil for a sleeping job. A running
	// ingress must also learn of empty new partitions, and decides itself what an error means.
	owns   func(partitionKey) bool
	result chan error  // capacity 1
	report func(error) // see router.ReportWatch

	partitions    map[partitionKey]placement // nil before the first discovery
	topicErr      error                      // why a topic or a leader is missing from partitions
	healthy       time.Time                  // when it last had no problem
	outage        bool                       // the last report was an error
	misconfigured time.Time                  // since when; zero if it is not
}

// placement is where a partition is fetched from.
type placement struct {
	topicID [16]byte
	leader  int32
}

func newOffsetWatch(r rules, positions []router.Position, owns func(partitionKey) bool) *offsetWatch {
	w := &offsetWatch{
		rules: r, positions: map[partitionKey]router.Position{}, owns: owns,
		result: make(chan error, 1), report: func(error) {}, healthy: time.Now(),
	}
	for _, p := range positions {
		w.positions[partitionKey{p.Topic, p.ID}] = p
		_ = w.cluster.Match(p.Cluster) // the ingress reports a mixture
	}
	return w
}

// NewOffsetWatcher returns a watcher, on which Run must be called. Patterns do not match the topics
// in except.
func NewOffsetWatcher(cfg WatchConfig, except []string, log *slog.Logger) (*OffsetWatcher, error) {
	monitor := kconn.NewMonitor(log)
	opts, err := kconn.Options(cfg.Cluster, cfg.Secrets, "weir-wake", monitor, cfg.Dial)
	if err != nil {
		return nil, fmt.Errorf("watch offsets: %w", err)
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, fmt.Errorf("watch offsets: %w", err)
	}
	return &OffsetWatcher{
		client: client, monitor: monitor, except: except, log: log.With("cluster", cfg.Cluster.Address), look: make(chan struct{}, 1),
		watches: map[*offsetWatch]bool{}, pollers: map[int32]*poller{}, failing: map[partitionKey]error{}, renewal: newRenewalPace(),
	}, nil
}

// Await returns nil when the last stable offset of a partition is after its position, a position
// is outside its log, or a topic has been recreated. A partition without a position starts at 0.
// Meanwhile, it keeps the positions committed to the consumer group.
//
// It waits through an outage, which it passes to router.ReportWatch. It returns an error if a named
// topic is missing, or the cluster refuses the credentials or TLS settings, for 10 seconds.
func (o *OffsetWatcher) Await(ctx context.Context, in *functions.Ingress, positions []router.Position) error {
	rules, err := compileRules(in.Topics, append([]string{markerTopic, in.Invalid.DeadLetter}, o.except...))
	if err != nil {
		return err
	}
	w := newOffsetWatch(rules, positions, nil)
	w.report = func(cause error) { router.ReportWatch(ctx, cause) }
	o.add(w)
	defer o.remove(w)
	if in.Group != "" {
		stop := background(ctx, func(ctx context.Context) { o.renewOffsets(ctx, in.Group, w) })
		defer stop()
	}
	select {
	case err := <-w.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o *OffsetWatcher) add(w *offsetWatch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.watches[w] = true
	token(o.look)
}

func (o *OffsetWatcher) remove(w *offsetWatch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.watches, w)
}

// finish ends a watch that is in o.watches. The caller holds mu.
func (o *OffsetWatcher) finish(w *offsetWatch, err error) {
	delete(o.watches, w)
	w.result <- err
}

// Run watches until ctx ends, and then closes the client.
func (o *OffsetWatcher) Run(ctx context.Context) {
	defer o.running.Wait()
	o.running.Go(func() { // a handshake ends with its client, but not with its request
		<-ctx.Done()
		o.client.Close()
	})
	for {
		began := time.Now()
		wait := o.discover(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		case <-o.look:
			backoff.Sleep(ctx, joinWait-time.Since(began)) // the next round finds that ctx has ended
		}
	}
}

// discover updates the partitions of each watch, and returns when to do so again.
func (o *OffsetWatcher) discover(ctx context.Context) time.Duration {
	o.mu.Lock()
	watches := slices.Collect(maps.Keys(o.watches))
	o.mu.Unlock()
	if len(watches) == 0 {
		return watchedMetadataAge
	}
	var cluster kconn.ClusterID
	topics, err := o.metadata(ctx, &cluster, watches)
	if ctx.Err() != nil {
		return 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil && o.err == nil {
		o.log.Warn("cannot watch the input of idle jobs; they continue when the cluster responds", "err", err)
	}
	o.err = err
	wait := watchedMetadataAge
	for _, w := range watches {
		if err == nil && o.watches[w] {
			o.update(ctx, w, cluster.String(), topics)
		}
		if o.watches[w] && !o.checkHealth(w) {
			wait = goneInterval
		}
	}
	maps.DeleteFunc(o.failing, func(key partitionKey, _ error) bool {
		return !slices.ContainsFunc(watches, func(w *offsetWatch) bool { _, ok := w.partitions[key]; return ok })
	})
	return wait
}

// metadata describes the topics that the watches may read.
func (o *OffsetWatcher) metadata(ctx context.Context, cluster *kconn.ClusterID, watches []*offsetWatch) (map[string]kconn.TopicMetadata, error) {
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
	topics, err := cluster.Metadata(ctx, o.client, slices.Compact(names))
	return topics, o.monitor.Explain(err)
}

// update hands the partitions of a watch to the pollers of their leaders, or ends the watch if the
// metadata alone shows that its ingress must run. The caller holds mu.
func (o *OffsetWatcher) update(ctx context.Context, w *offsetWatch, cluster string, topics map[string]kconn.TopicMetadata) {
	before := w.partitions
	w.locate(topics)
	if w.cluster.Match(cluster) != nil || w.changed(topics) {
		w.partitions = nil // so that no offset is renewed
		o.finish(w, nil)
		return
	}
	for key, at := range w.partitions {
		if was, ok := before[key]; (!ok || was != at) && at.leader >= 0 {
			o.poller(ctx, at.leader).interrupt()
		}
	}
}

// locate sets the partitions of a watch.
func (w *offsetWatch) locate(topics map[string]kconn.TopicMetadata) {
	w.partitions, w.topicErr = map[partitionKey]placement{}, nil
	for _, r := range w.rules {
		if r.pattern == nil {
			w.locateTopic(r.topic, topics[r.topic])
			continue
		}
		for name, t := range topics {
			if !t.Internal && w.rules.match(name) >= 0 {
				w.locateTopic(name, t)
			}
		}
	}
}

func (w *offsetWatch) locateTopic(name string, t kconn.TopicMetadata) {
	switch {
	case t.Unsure() || kconn.IsAuth(t.Err):
		w.topicErr = gravest(w.topicErr, fmt.Errorf("read topic %s: %w", name, kconn.AuthError(t.Err)))
	case len(t.Leaders) == 0:
		w.topicErr = gravest(w.topicErr, fmt.Errorf("%w: %s", router.ErrUnknownTopic, name))
	}
	for id, leader := range t.Leaders {
		key := partitionKey{name, int32(id)}
		if w.owns != nil && !w.owns(key) {
			continue
		}
		w.partitions[key] = placement{t.ID, leader}
		if leader < 0 {
			w.topicErr = gravest(w.topicErr, fetchError(key, kerr.LeaderNotAvailable))
		}
	}
}

// changed reports whether a topic has been recreated, or a running ingress has gained or lost a
// partition.
func (w *offsetWatch) changed(topics map[string]kconn.TopicMetadata) bool {
	for key, now := range w.partitions {
		at, known := w.positions[key]
		recreated := at.TopicID != now.topicID && at.TopicID != [16]byte{} && now.topicID != [16]byte{}
		if recreated || !known && w.owns != nil {
			return true
		}
	}
	for key := range w.positions {
		if _, exists := w.partitions[key]; !exists && w.owns != nil && !topics[key.topic].Unsure() {
			return true
		}
	}
	return false
}

// checkHealth reports whether all partitions of a watch are being polled, and ends a watch that is
// misconfigured. The caller holds mu.
func (o *OffsetWatcher) checkHealth(w *offsetWatch) bool {
	err := o.problemOf(w)
	if err == nil {
		w.healthy = time.Now()
	}
	if outage := time.Since(w.healthy) >= outageAfter; outage || w.outage {
		w.outage = outage
		w.report(err)
	}
	switch {
	case !misconfigured(err):
		w.misconfigured = time.Time{}
	case w.owns != nil, !w.misconfigured.IsZero() && time.Since(w.misconfigured) >= misconfiguredAfter:
		o.finish(w, err)
	case w.misconfigured.IsZero():
		w.misconfigured = time.Now()
	}
	return err == nil
}

// delay is Ingress.Delay for an ingress that waits with w.
func (o *OffsetWatcher) delay(w *offsetWatch) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.problemOf(w); err != nil {
		return err.Error()
	}
	return ""
}

// problemOf returns why a watch may not notice new records, or nil. The caller holds mu.
func (o *OffsetWatcher) problemOf(w *offsetWatch) error {
	if o.err != nil {
		return o.err
	}
	err := w.topicErr
	for key := range w.partitions {
		err = gravest(err, o.failing[key])
	}
	return err
}

// misconfigured reports whether err needs an operator, as opposed to being nil or an outage.
func misconfigured(err error) bool {
	return err != nil && (errors.Is(err, router.ErrUnknownTopic) || kconn.Misconfigured(err))
}

// gravest prefers a misconfiguration to an outage. Its choice does not depend on the order.
func gravest(a, b error) error {
	switch {
	case a == nil || b == nil:
		return cmp.Or(a, b)
	case misconfigured(a) != misconfigured(b):
		if misconfigured(a) {
			return a
		}
	case a.Error() <= b.Error():
		return a
	}
	return b
}

func fetchError(key partitionKey, err error) error {
	return fmt.Errorf("cannot fetch %s[%d]: %w", key.topic, key.id, kconn.AuthError(err))
}
