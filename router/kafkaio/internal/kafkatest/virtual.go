package kafkatest

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Address is the address of the first broker of a virtual cluster.
const Address = "localhost:9092"

// Virtual starts a cluster, by default of one broker, on an in-memory network. It returns the
// function that dials it.
func Virtual(t *testing.T, opts ...kfake.Opt) (*kfake.Cluster, func(ctx context.Context, network, address string) (net.Conn, error)) {
	t.Helper()
	var network kfake.VirtualNetwork
	c, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, network.DialContext
}
