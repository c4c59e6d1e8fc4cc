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

func TestAJobHasTheServersAccessWhereItSaysNothingElse(t *testing.T) {
	tls, sasl := &functions.TLS{CA: "ca.pem"}, &functions.SASL{Mechanism: "PLAIN", Username: "${env:U}", Password: "${env:P}"}
	own := &functions.SASL{Mechanism: "PLAIN", Username: "${env:OTHER}", Password: "${env:P}"}
	a := &Set{Broker: functions.Cluster{Address: "broker:9094", TLS: tls, SASL: sasl}}
	for name, one := range map[string]struct{ job, want functions.Cluster }{
		"the server's cluster":           {functions.Cluster{Address: functions.EmbeddedCluster}, a.Broker},
		"the server's, another identity": {functions.Cluster{Address: functions.EmbeddedCluster, SASL: own}, functions.Cluster{Address: "broker:9094", TLS: tls, SASL: own}},
		"another cluster":                {functions.Cluster{Address: "other:9092"}, functions.Cluster{Address: "other:9092"}},
	} {
		if got, _, err := a.cluster(one.job); err != nil || got != one.want {
			t.Errorf("%s: got %+v, want %+v: %v", name, got, one.want, err)
		}
	}
}

func TestTheEmbeddedBrokerIsKnownByEveryAddress(t *testing.T) {
	for address, want := range map[string]bool{
		functions.EmbeddedCluster: true, "127.0.0.1:9092": true, "localhost:9092": true, "other:9092, LOCALHOST:9092": true,
		"localhost:9093": false, "other:9092": false,
	} {
		for _, dev := range []bool{true, false} {
			a := &Set{Broker: functions.Cluster{Address: "127.0.0.1:9092"}, Embedded: dev}
			if _, got, err := a.cluster(functions.Cluster{Address: address}); err != nil || got != (want && dev) {
				t.Errorf("%s in dev %t: embedded %t, %v", address, dev, got, err)
			}
		}
	}
}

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
