package elector

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// electionSession is how long a member of the group may be silent: the least that brokers allow by default
	// (group.min.session.timeout.ms).
	electionSession = 6 * time.Second
	// electionHeartbeat is how often it is heard of.
	electionHeartbeat = time.Second
	// electionRebalance is how long members have to join anew when one comes or goes: they have nothing to end first.
	electionRebalance = electionSession
	// electionLeave bounds how long the end of a process waits for a coordinator to hear of it.
	electionLeave = time.Second
	// refusalLimit is how long Kafka may refuse a candidate before that ends: a password that is changed in Kafka comes later to the
	// files of the processes, in Kubernetes by more than a minute.
	refusalLimit = 2 * time.Minute
)

// ElectorConfig is what an Elector is made of.
type ElectorConfig struct {
	Cluster functions.Cluster
	Name    string // of the topic and the group: processes with one name choose one of them
	Process string // host:port, at which this process listens while it leads, and only then
	ID      string // of this process: the same after a restart, and of no other one that lives
	Secrets kconn.Secrets
	Log     *slog.Logger
	Dial    kconn.Dial // of brokers; nil is TCP
}

// Elector chooses one process of several: that to which the coordinator of a consumer group gives the only partition of a topic.
// The topic holds nothing. A process that resigns is replaced at once, one that dies when a witness has seen it, and one that is silent
// after 6 s.
type Elector struct {
	config ElectorConfig
}

// New makes an Elector; nothing connects before Campaign.
func New(config ElectorConfig) *Elector {
	return &Elector{config}
}

// Campaign waits until this process is chosen. lost is closed when another one may be; a process that is cut off from Kafka is not
// told, and who is chosen then takes what it leads away from it. Nor is it told that all brokers are gone, since nobody is chosen
// meanwhile: when they are back, the group says who leads. resign leaves the group, and is called once.
func (e *Elector) Campaign(ctx context.Context) (lost <-chan struct{}, resign func(), err error) {
	c := &candidate{chosen: make(chan struct{}), lost: make(chan struct{}), log: e.config.Log}
	// A new life per campaign lets the witness remove a member that an earlier one left behind.
	self := standing{e.config.Process, e.config.ID, rand.Text()}
	opts, err := kconn.Options(e.config.Cluster, e.config.Secrets, self.clientID(), kconn.NewMonitor(e.config.Log), e.config.Dial)
	if err != nil {
		return nil, nil, err
	}
	client, err := kgo.NewClient(append(opts,
		kgo.ConsumerGroup(e.config.Name), kgo.ConsumeTopics(e.config.Name), kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.CooperativeStickyBalancer()), // who comes does not take the place of who is there
		kgo.SessionTimeout(electionSession), kgo.HeartbeatInterval(electionHeartbeat), kgo.RebalanceTimeout(electionRebalance),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, got map[string][]int32) {
			member, _ := client.GroupMetadata()
			c.assigned(member, len(got[e.config.Name]))
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, left map[string][]int32) { c.revoked(len(left[e.config.Name])) }),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {}), // else it counts as revoked
		kgo.WithHooks(c),
	)...)
	if err != nil {
		return nil, nil, fmt.Errorf("join election %s: %w", e.config.Name, err)
	}
	if err := e.prepare(ctx, client); err != nil {
		client.Close()
		return nil, nil, err
	}
	resign = func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), electionLeave)
		defer cancel()
		_ = client.LeaveGroupContext(ctx) // a coordinator that does not hear of it waits for the session to end
		client.Close()
	}
	w := &witness{group: e.config.Name, self: self, client: client, log: e.config.Log}
	again := time.NewTicker(electionHeartbeat)
	defer again.Stop()
	for {
		select {
		case <-c.chosen:
			return c.lost, resign, nil
		case <-ctx.Done():
			resign()
			return nil, nil, ctx.Err()
		case <-again.C:
			if err := c.refused(); err != nil {
				resign()
				return nil, nil, fmt.Errorf("join election %s: %w", e.config.Name, kconn.AuthError(err))
			}
			if err := w.look(ctx); err != nil {
				e.config.Log.Debug("cannot check the other election candidates", "err", err)
			}
		}
	}
}

// prepare creates the topic, and waits for a broker as long as there is none.
func (e *Elector) prepare(ctx context.Context, client *kgo.Client) error {
	var refused refusal
	for n := 1; ; n++ {
		within, cancel := context.WithTimeout(ctx, kconn.RequestTimeout)
		err := e.create(within, client)
		cancel()
		if err == nil {
			return nil
		}
		begins := refused.take(err)
		if refused.err != nil {
			return fmt.Errorf("prepare election %s: %w", e.config.Name, kconn.AuthError(err))
		}
		if n == 1 || begins {
			e.config.Log.Warn("leader election is waiting for kafka", "topic", e.config.Name, "err", err)
		}
		if kconn.Pause(ctx, n) != nil {
			return fmt.Errorf("prepare election %s: %w", e.config.Name, err)
		}
	}
}

// create creates the topic, unless it is there: then the right to create one is not needed.
func (e *Elector) create(ctx context.Context, client *kgo.Client) error {
	topics, err := kconn.Metadata(ctx, client, []string{e.config.Name})
	if err == nil {
		err = topics[e.config.Name].Err
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		err = admin.CreateTopic(ctx, kadm.NewClient(client), e.config.Name, 1, nil)
	}
	return err
}

// candidate is one process in an election.
type candidate struct {
	chosen, lost chan struct{}
	log          *slog.Logger

	mu      sync.Mutex // guards what follows; a leaf
	leads   bool
	member  string // of the group, as which it was chosen
	doubt   bool   // the group was not reached, and has to say anew who leads
	over    bool   // there is no second leadership
	refusal refusal
}

// refusal is a time in which Kafka says nothing else than that this identity may not do what it asks for.
type refusal struct {
	since time.Time
	err   error // what it says after refusalLimit
}

// take takes the outcome of a request, and says whether a refusal begins with it.
func (r *refusal) take(err error) (begins bool) {
	if !kconn.IsAuth(err) {
		*r = refusal{}
		return false
	}
	if begins = r.since.IsZero(); begins {
		r.since = time.Now()
	}
	if time.Since(r.since) >= refusalLimit {
		r.err = err
	}
	return begins
}

// assigned is told of the partitions that come with each joining of the group, be it none. A leader that is another member by then was
// removed, and somebody else may have led meanwhile, also when it is chosen again.
func (c *candidate) assigned(member string, partitions int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.leads && member != c.member || partitions == 0 && c.doubt:
		c.end()
	case partitions > 0 && !c.leads:
		c.leads, c.member = true, member
		close(c.chosen)
	}
	c.doubt, c.refusal = false, refusal{}
}

// refused is why there is no hope to be chosen, or nil.
func (c *candidate) refused() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refusal.err
}

func (c *candidate) revoked(partitions int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if partitions > 0 {
		c.end()
	}
}

// OnGroupManageError is called by the client when it is not in the group any more, and before it joins anew. A group that does not
// know it has given its place away.
func (c *candidate) OnGroupManageError(err error) {
	if c.doubts(err) {
		c.log.Warn("kafka denied access to the election group; retrying", "err", err)
	}
}

// doubts says whether a refusal begins.
func (c *candidate) doubts(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doubt = true
	if errors.Is(err, kerr.UnknownMemberID) {
		c.end()
	}
	return c.refusal.take(err)
}

// end ends a leadership, if there is one. The caller holds mu.
func (c *candidate) end() {
	if c.leads && !c.over {
		c.over = true
		close(c.lost)
	}
}
