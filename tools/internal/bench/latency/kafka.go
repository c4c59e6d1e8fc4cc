package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

const (
	checkpointTopic, warmUpTopic = "checkpoints", "warm-up"
	brokerWarmPasses             = 6
)

func (t *trial) weirOnKafka(ctx context.Context) (string, error) {
	config := kafkabroker.Config{Dir: t.dir, Port: dataPort, Cache: t.KafkaCache, Heap: kafkabroker.UsualHeap}
	brokers, err := kafkabroker.StartCluster(ctx, config, clusterSize, func(n int, c *kafkabroker.Config) {
		c.Address, c.Begin = ip(firstBroker+n).String(), t.hosts.begin[firstBroker+n]
	})
	if err != nil {
		return "", err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers[0].Address()), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return "", errors.Join(err, brokers.Kill())
	}
	admin := kadm.NewClient(producer)
	t.closers = append(t.closers, brokers.Kill, func() error { // the figures count only if the writes were replicated
		defer admin.Close()
		topics, err := admin.ListTopics(ctx, checkpointTopic)
		if inSync := topics[checkpointTopic].Partitions[0].ISR; err == nil && len(inSync) != clusterSize {
			err = fmt.Errorf("only the brokers %v have the checkpoints", inSync)
		}
		return err
	})
	settings := map[string]*string{"cleanup.policy": new("compact"), "message.timestamp.type": new("LogAppendTime")}
	if _, err := admin.CreateTopic(ctx, clusterSize, clusterSize, settings, warmUpTopic); err != nil {
		return "", fmt.Errorf("create topic %s: %w", warmUpTopic, err)
	}
	pattern, err := t.weir(ctx, "WEIR_KAFKA="+brokers.Seeds((*kafkabroker.Broker).Address), "WEIR_CHECKPOINT_STORAGE=kafka://"+checkpointTopic)
	if err != nil {
		return "", err
	}
	return pattern, t.warmBrokers(ctx, producer)
}

// warmBrokers writes through the broker that leads the manifests' partition. At the rate of Weir's
// commits, the JVMs would keep compiling for minutes, on the cores that are being measured.
func (t *trial) warmBrokers(ctx context.Context, producer *kgo.Client) error {
	topics, err := kadm.NewClient(producer).ListTopics(ctx, checkpointTopic, warmUpTopic)
	record := kgo.Record{Topic: warmUpTopic, Key: []byte("key"), Value: make([]byte, 1024)}
	for id, partition := range topics[warmUpTopic].Partitions {
		if partition.Leader == topics[checkpointTopic].Partitions[0].Leader {
			record.Partition = id
		}
	}
	for end := time.Now().Add(brokerWarmPasses * t.Pass); err == nil && time.Now().Before(end); {
		err = producer.ProduceSync(ctx, new(record)).FirstErr()
	}
	return err
}
