package kafka_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/checkpointtest"
	"github.com/weir-run/weir/statestore/checkpoint/kafka"
)

var _ kafka.Topic = (*kafkaio.Journal)(nil)

func TestATopicMeetsTheContract(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	topics := 0
	checkpointtest.Run(t, func(t *testing.T) checkpoint.Storage {
		topics++
		return open(t, cluster.ListenAddrs()[0], fmt.Sprint("weir-", topics))
	})
}

// open returns a storage on a single-broker cluster.
func open(t *testing.T, address, topic string) *kafka.Storage {
	t.Helper()
	journal, err := kafkaio.OpenJournal(t.Context(), kafkaio.JournalConfig{
		Cluster: functions.Cluster{Address: address}, Topic: topic, Partitions: kafka.Partitions, Weak: []string{kafkaio.SettingInSync},
		Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := journal.Close(); err != nil {
			t.Error(err)
		}
	})
	storage, err := kafka.Open(t.Context(), journal)
	if err != nil {
		t.Fatal(err)
	}
	return storage
}
