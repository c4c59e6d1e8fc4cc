package adapters

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio"
)

func TestABrokerThatIsAwayIsLookedForUntilItAnswers(t *testing.T) {
	away, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := away.Addr().String()
	a := &Set{Log: slog.New(slog.DiscardHandler), Broker: functions.Cluster{Address: address}}
	found := make(chan error, 1)
	go func() { found <- a.Reach(t.Context(), functions.Cluster{Address: functions.EmbeddedCluster}) }()
	connection, err := away.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(connection.Close(), away.Close()); err != nil {
		t.Fatal(err)
	}
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: address})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	if err := <-found; err != nil {
		t.Error(err)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if a.Reach(ended, functions.Cluster{Address: address}) == nil {
		t.Error("it answers when nobody waits")
	}
}
