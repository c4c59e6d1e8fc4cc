package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/workload"
)

const (
	clusterBrokers = 3
	// With -secure, weir logs in as tenant and may only use names that start with tenantPrefix.
	tenant       = "weir"
	tenantPrefix = workload.Job + "-"
	// metadataInterval is the resolution with which a leader move is timed.
	metadataInterval = 100 * time.Millisecond
)

// kafkaCluster is a three-broker Kafka and the harness's own access to it. The harness disconnects
// its clients from a broker when it freezes it, so their timeouts are not part of any measurement.
type kafkaCluster struct {
	nodes  kafkabroker.Cluster
	client *kgo.Client

	mu     sync.Mutex
	frozen string                // address
	conns  map[string][]net.Conn // by address
}

// startKafkaCluster starts the brokers and sets the address and credentials that weir uses.
func (w *world) startKafkaCluster(ctx context.Context) (err error) {
	config := kafkabroker.Config{Version: w.kafka, Dir: filepath.Join(w.dir, "kafka")}
	if config.Port, err = loopback.Range(clusterBrokers * kafkabroker.PortsPerBroker); err != nil {
		return err
	}
	if config.Cache, err = kafkaCache(); err != nil {
		return err
	}
	listener := (*kafkabroker.Broker).Address
	if w.secure {
		listener, config.Username, config.Password = (*kafkabroker.Broker).SASLAddress, tenant, rand.Text()
		config.Settings = []string{
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS", // the brokers and the harness, on the plaintext listener
		}
		w.env = append(w.env, "WEIR_KAFKA_PREFIX="+tenantPrefix,
			"WEIR_KAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT", "WEIR_KAFKA_SASL_MECHANISM=SCRAM-SHA-512",
			"WEIR_KAFKA_SASL_USERNAME="+tenant, "WEIR_KAFKA_SASL_PASSWORD=${env:WEIR_SECRET_KAFKA}",
			"WEIR_SECRET_KAFKA="+config.Password)
	}
	if w.brokerTimeout > 0 {
		// A coordinator that is sending commit markers to a frozen broker waits for these timeouts,
		// even after the leaders have moved. No client can finish that transaction sooner.
		for _, name := range []string{"request.timeout.ms", "socket.connection.setup.timeout.ms", "socket.connection.setup.timeout.max.ms"} {
			config.Settings = append(config.Settings, fmt.Sprintf("%s=%d", name, w.brokerTimeout.Milliseconds()))
		}
	}
	say("starting %d brokers of Apache Kafka %s", clusterBrokers, w.kafka)
	k := &kafkaCluster{conns: map[string][]net.Conn{}}
	if k.nodes, err = kafkabroker.StartCluster(ctx, config, clusterBrokers); err != nil {
		return err
	}
	if k.client, err = k.newClient(); err != nil {
		return errors.Join(err, k.nodes.Kill())
	}
	w.kafkaCluster, w.brokers = k, k.nodes.Seeds(listener)
	if err := k.awaitMetadata(ctx, inSync); err != nil || !w.secure {
		return err
	}
	return k.grant(ctx)
}

// newClient returns a Kafka client for the harness itself.
func (w *world) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	if w.kafkaCluster != nil {
		return w.kafkaCluster.newClient(opts...)
	}
	return kgo.NewClient(append(opts, kgo.SeedBrokers(w.brokers))...)
}

func (k *kafkaCluster) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts,
		kgo.SeedBrokers(strings.Split(k.nodes.Seeds((*kafkabroker.Broker).Address), ",")...), kgo.Dialer(k.dial),
		kgo.MetadataMinAge(metadataInterval), kgo.FetchMaxWait(look),
		kgo.RetryBackoffFn(func(int) time.Duration { return metadataInterval / 2 }),
	)...)
}

func (k *kafkaCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if address == k.frozen {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		k.conns[address] = append(k.conns[address], conn)
	}
	return conn, err
}

func (k *kafkaCluster) freeze(b *kafkabroker.Broker) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.frozen = b.Address()
	for _, conn := range k.conns[k.frozen] {
		_ = conn.Close() // its client may have closed it already
	}
	delete(k.conns, k.frozen)
	return b.Pause()
}

func (k *kafkaCluster) thaw(b *kafkabroker.Broker) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.frozen = ""
	return b.Resume()
}

func (k *kafkaCluster) close() error {
	k.client.Close()
	return k.nodes.Kill()
}

// awaitMetadata polls the metadata of all topics until it meets a condition.
func (k *kafkaCluster) awaitMetadata(ctx context.Context, ok func(*kmsg.MetadataResponse) bool) error {
	ctx, cancel := context.WithTimeout(ctx, stall)
	defer cancel()
	for {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, k.client)
		if err == nil && ok(resp) {
			return nil
		}
		if ended := pause(ctx, metadataInterval); ended != nil {
			return fmt.Errorf("wait for Kafka: %w", errors.Join(ended, err))
		}
	}
}

func anyPartition(m *kmsg.MetadataResponse, f func(kmsg.MetadataResponseTopicPartition) bool) bool {
	return slices.ContainsFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return slices.ContainsFunc(t.Partitions, f) })
}

// inSync reports whether every partition, including weir's own, has three in-sync replicas.
func inSync(m *kmsg.MetadataResponse) bool {
	return len(m.Brokers) == clusterBrokers &&
		!anyPartition(m, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < clusterBrokers })
}

// awaitLeaderMove waits until a broker leads no partition and is in no ISR.
func (k *kafkaCluster) awaitLeaderMove(ctx context.Context, b *kafkabroker.Broker) error {
	return k.awaitMetadata(ctx, func(m *kmsg.MetadataResponse) bool {
		return !anyPartition(m, func(p kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(p.ISR, b.ID()) })
	})
}

// rebalance waits for all replicas and restores the preferred leaders, so that the next fault hits
// a broker that leads partitions and coordinates transactions.
func (k *kafkaCluster) rebalance(ctx context.Context) error {
	settled := 0 // responses in a row: a broker that was frozen first reports its old view
	return k.awaitMetadata(ctx, func(m *kmsg.MetadataResponse) bool {
		switch settled++; {
		case !inSync(m):
			settled = 0
		case anyPartition(m, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] }):
			settled = 0
			if _, err := kadm.NewClient(k.client).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
				say("elect preferred leaders: %v", err)
			}
		}
		return settled > 2*clusterBrokers
	})
}

// reportStuckCommits prints the transactions that their producer ended, but that Kafka still has
// not completed some seconds after a leader move. It tells Kafka's delays from weir's.
func (k *kafkaCluster) reportStuckCommits(ctx context.Context, moved time.Time) {
	for pause(ctx, 4*time.Second) == nil {
		transactions, _ := kadm.NewClient(k.client).DescribeTransactions(ctx) // a partial list will do
		for _, t := range transactions {
			if strings.HasPrefix(t.State, "Prepare") && t.StartTimestamp < moved.UnixMilli() {
				say("Kafka is still writing the markers of %s (%s)", t.TxnID, t.State)
			}
		}
	}
}

func tenantACLs() *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + tenant).AllowHosts("*").Operations(kadm.OpAll).
		ResourcePatternType(kadm.ACLPatternPrefixed).Topics(tenantPrefix).Groups(tenantPrefix).TransactionalIDs(tenantPrefix)
}

func (k *kafkaCluster) grant(ctx context.Context) error {
	results, err := kadm.NewClient(k.client).CreateACLs(ctx, tenantACLs())
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	return err
}

func (k *kafkaCluster) revoke(ctx context.Context) error {
	results, err := kadm.NewClient(k.client).DeleteACLs(ctx, tenantACLs())
	for _, r := range results {
		if err = errors.Join(err, r.Err); err == nil && len(r.Deleted) == 0 {
			err = errors.New("no ACL was deleted")
		}
	}
	return err
}
