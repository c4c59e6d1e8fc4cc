package loopback_test

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/weir-run/weir/internal/testenv/loopback"
)

func TestAddressesDifferAndCanBeListenedOn(t *testing.T) {
	free, err := loopback.Free(4)
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range free {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	slices.Sort(free)
	if len(slices.Compact(free)) != 4 {
		t.Errorf("addresses %v", free)
	}
}

// The embedded broker begins with its server, which once was given the same port.
func TestNeitherAServerNorAClientGetsAPortOfABroker(t *testing.T) {
	const clients = 32768
	free, err := loopback.Free(100)
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range free {
		port, err := loopback.Pair()
		if err != nil || port <= int(netip.MustParseAddrPort(address).Port()) || port+1 >= clients {
			t.Errorf("ports %d and %d beside %s, error %v", port, port+1, address, err)
		}
	}
}
