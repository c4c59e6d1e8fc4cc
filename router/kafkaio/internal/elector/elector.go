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
	// electionSession is the session timeout: the default group.min.session.timeout.ms.
	electionSession   = 6 * time.Second
	electionHeartbeat = time.Second
	// electionRebalance is the rebalance timeout. Members have no work to finish before rejoining.
	electionRebalance = electionSession
	// electionLeave limits how long a stopping process waits for LeaveGroup.
	electionLeave = time.Second
	// refusalLimit is how long Kafka may deny a candidate access before the campaign fails. A
	// rotated password can take over a minute to reach a process's files in Kubernetes.
	refusalLimit = 2 * time.Minute
)

// ElectorConfig configures an Elector.
type ElectorConfig struct {
	Cluster functions.Cluster
	Name    string // of the topic and the group; identifies the election
	Process string // host:port at which this process listens only while it leads
	ID      string // stable across restarts, and unique among live processes
	Secrets kconn.Secrets
	Log     *slog.Logger
	Dial    kconn.Dial // of brokers; nil is TCP
}

// Elector elects the process to which a consumer group assigns the only partition of an empty
// topic. A leader is replaced at once if it resigns, when a witness notices if it dies, and after 6
// s if it is unresponsive.
type Elector struct {
	config ElectorConfig
}

// New returns an Elector, which connects when Campaign is called.
func New(config ElectorConfig) *Elector {
	return &Elector{config}
}

// Campaign waits until this process is elected. lost is closed when another may have been. A leader
// that is cut off from Kafka is not notified, so its successor must fence it. Nor is it notified if
// all brokers are down, since no election can happen until they return and the group decides.
// resign leaves the group, and must be called once.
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
		kgo.Balancers(kgo.CooperativeStickyBalancer()), // a new member does not displace the leader
		kgo.SessionTimeout(electionSession), kgo.HeartbeatInterval(electionHeartbeat), kgo.RebalanceTimeout(electionRebalance),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, got map[string][]int32) {
			member, _ := client.GroupMetadata()
			c.assigned(member, len(got[e.config.Name]))
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, left map[string][]int32) { c.revoked(len(left[e.config.Name])) }),
		// Without this callback, lost partitions would count as revoked.
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) {}),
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
		_ = client.LeaveGroupContext(ctx) // if this fails, the session times out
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

// prepare creates the topic, and waits while no broker is available.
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

// create creates the topic if it is missing, so an existing one needs no Create permission.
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

type candidate struct {
	chosen, lost chan struct{}
	log          *slog.Logger

	mu      sync.Mutex // guards the fields below; a leaf lock
	leads   bool
	member  string // the member ID under which it was elected
	doubt   bool   // the group was unreachable, and must confirm the leader
	over    bool   // a candidate leads at most once
	refusal refusal
}

// refusal tracks a period in which Kafka returns only authentication or authorization errors.
type refusal struct {
	since time.Time
	err   error // set once the period reaches refusalLimit
}

// take records a request's outcome, and reports whether it starts such a period.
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

// assigned is called after each rebalance with the number of new partitions, which may be 0. If the
// leader's member ID has changed, it was evicted, and another may have led even if it wins again.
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

// refused returns the error that ends the campaign, or nil.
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

// OnGroupManageError is called by the client after it drops out of the group, before it rejoins. If
// the group no longer knows the member, it has reassigned the partition.
func (c *candidate) OnGroupManageError(err error) {
	if c.doubts(err) {
		c.log.Warn("kafka denied access to the election group; retrying", "err", err)
	}
}

// doubts records a group error, and reports whether it starts a period of refusal.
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
