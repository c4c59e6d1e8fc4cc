package kafkaio_test

import (
	"log/slog"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/election/electiontest"
)

// elector returns a candidate for a process that listens at an address while it leads.
func elector(t *testing.T, cluster, process, id string) *kafkaio.Elector {
	return kafkaio.NewElector(kafkaio.ElectorConfig{
		Cluster: functions.Cluster{Address: cluster}, Name: "weir-test-jobmanager", Process: process, ID: id, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
}

func TestAConsumerGroupIsAnElector(t *testing.T) {
	electiontest.Run(t, func(t *testing.T) election.Elector {
		_, broker := fake(t)
		return elector(t, broker.address, nobody, "")
	})
}
