package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

// These values of -broker-faults kill the broker that has a role. While it is down, the leading
// JobManager and TaskManagers are killed too, and must recover from the checkpoint topic.
const (
	loseStorage      = "lose-storage"      // the leader of the partition that lists the checkpoint files
	loseElection     = "lose-election"     // the coordinator of the JobManagers' group
	loseTransactions = "lose-transactions" // the coordinator of the lane that last began a transaction
)

var lossKinds = []string{loseStorage, loseElection, loseTransactions}

const checkpointTopic = tenantPrefix + "checkpoints"

func isLoss(kind string) bool { return slices.Contains(lossKinds, kind) }

// brokerFor returns the broker that has the role named by one of lossKinds.
func (k *kafkaCluster) brokerFor(ctx context.Context, kind string) (_ *kafkabroker.Broker, err error) {
	admin, id := kadm.NewClient(k.client), int32(0)
	switch kind {
	case loseStorage:
		var topics kadm.TopicDetails
		topics, err = admin.ListTopics(ctx, checkpointTopic)
		id = topics[checkpointTopic].Partitions[0].Leader
	case loseElection:
		var groups kadm.DescribedGroups
		groups, err = admin.DescribeGroups(ctx)
		for _, g := range groups {
			if len(g.Members) > 0 { // ingresses commit offsets without joining
				id = g.Coordinator.NodeID
			}
		}
	case loseTransactions:
		var transactions kadm.DescribedTransactions
		transactions, err = admin.DescribeTransactions(ctx)
		var latest int64
		for _, t := range transactions {
			if t.StartTimestamp > latest {
				id, latest = t.Coordinator, t.StartTimestamp
			}
		}
	}
	if err != nil || id < 1 {
		return nil, errors.Join(fmt.Errorf("cannot find the broker for %s", kind), err)
	}
	return k.nodes[id-1], nil
}

// recoverWithoutBroker kills the leading JobManager and two TaskManagers, of which at least one has
// tasks, and waits for output.
func (r *brokerRun) recoverWithoutBroker(ctx context.Context) error {
	w := r.world
	if err := w.findLeader(ctx); err != nil {
		return err
	}
	victims, began := []*binary.Server{w.server, w.cluster.TaskManagers[0], w.cluster.TaskManagers[1]}, time.Now()
	var err error
	for _, process := range victims {
		err = errors.Join(err, process.Kill())
	}
	for _, process := range victims {
		err = errors.Join(err, process.Restart(ctx))
	}
	if err = errors.Join(err, w.findLeader(ctx)); err != nil {
		return err
	}
	if _, err := r.awaitOutput(ctx); err != nil {
		return fmt.Errorf("recover while the broker is down: %w", err)
	}
	say("killed the leader and 2 TaskManagers; output resumed after %.1f s", time.Since(began).Seconds())
	return nil
}
