package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

const (
	inputTopic, outputTopic           = "shop-payments", "shop-results"
	inputPartitions, outputPartitions = 4, 2
	confirmationTopic                 = "shop-confirmations"
)

// kafka is the brokers, and a client that writes input and reads committed output.
type kafka struct {
	brokers []*process
	seeds   []string
	client  *kgo.Client
}

func (k *kafka) start(ctx context.Context, dir string, h *hosts) error {
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	started, err := kafkabroker.StartCluster(ctx, kafkabroker.Config{
		Dir: dir, Cache: filepath.Join(cache, "weir-kafka"), Heap: "320m",
		Settings: []string{
			"log.cleaner.dedupe.buffer.size=8388608",
			"leader.imbalance.check.interval.seconds=60", // a restarted broker leads again before its next fault
			"request.timeout.ms=10000",                   // commit markers wait this long for a frozen broker
		},
	}, brokers, func(i int, cfg *kafkabroker.Config) {
		host := h.brokers[i]
		cfg.Address, cfg.Port, cfg.Front, cfg.Begin = host.Address.String(), h.port+serverPort, h.address(host, frontPort), host.Begin
	})
	if err != nil {
		return err
	}
	for i, b := range started {
		k.brokers = append(k.brokers, &process{name: fmt.Sprint("broker", b.ID()), server: b})
		k.seeds = append(k.seeds, h.address(h.brokers[i], frontPort))
	}
	k.client, err = kgo.NewClient(kgo.SeedBrokers(k.seeds...), kgo.MetadataMinAge(pollInterval),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second))
	if err != nil {
		return err
	}
	return errors.Join(k.createTopic(ctx, inputTopic, inputPartitions), k.createTopic(ctx, outputTopic, outputPartitions),
		k.createTopic(ctx, confirmationTopic, 1))
}

func (k *kafka) createTopic(ctx context.Context, topic string, partitions int32) error {
	return eventually(ctx, func() error {
		_, err := kadm.NewClient(k.client).CreateTopic(ctx, partitions, brokers, nil, topic)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
}

// awaitReplicas waits until Kafka can lose a broker.
func (k *kafka) awaitReplicas(ctx context.Context) error {
	return eventually(ctx, func() error {
		metadata, err := kadm.NewClient(k.client).Metadata(ctx)
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < brokers {
				err = fmt.Errorf("%s[%d] has the in-sync replicas %v", p.Topic, p.Partition, p.ISR)
			}
		})
		return err
	})
}

// victims returns the brokers that a fault may hit. To spare the leading JobManager, it omits the
// coordinator of the election, whose failure can end the leader's session.
func (k *kafka) victims(ctx context.Context, spareLeader bool) (victims []*process, err error) {
	if !spareLeader {
		return k.brokers, nil
	}
	const group = "weir-weir-jobmanager"
	err = eventually(ctx, func() error {
		found := kadm.NewClient(k.client).FindGroupCoordinators(ctx, group)[group]
		victims = slices.DeleteFunc(slices.Clone(k.brokers), func(b *process) bool { return b.name == fmt.Sprint("broker", found.NodeID) })
		return found.Err
	})
	return victims, err
}

// broadcast writes a value to every partition of a topic.
func (k *kafka) broadcast(ctx context.Context, topic string, partitions int32, value []byte) error {
	var records []*kgo.Record
	for partition := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(endKey), Value: value})
	}
	return k.produce(ctx, records)
}

// produce waits for the acknowledgements. Unlike ProduceSync, it also returns if ctx ends while
// a request is in flight.
func (k *kafka) produce(ctx context.Context, records []*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, stallLimit)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- k.client.ProduceSync(ctx, records...).FirstErr() }() // ends with the client
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("write to Kafka: %w", ctx.Err())
	}
}

func (k *kafka) close() (err error) {
	if k.client != nil {
		k.client.Close()
	}
	for _, b := range k.brokers {
		err = errors.Join(err, b.server.Kill())
	}
	return err
}
