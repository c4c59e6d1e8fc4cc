package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// clusterSize is the number of Weir processes, of Restate nodes, and of brokers.
const clusterSize = 3

// The numbers of the hosts.
const (
	client      = 0 // this process
	firstNode   = 1
	firstBroker = firstNode + clusterSize
	objectStore = firstBroker + clusterSize
	hostCount   = objectStore + 1
)

// Each host has its own ports, so all can use the same.
const (
	dataPort = 31800 + iota
	controlPort
	peerPort
	functionPort
	closedPort
)

func ip(host int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, 0, byte(1 + host)}) }

func address(host, port int) string { return fmt.Sprint(ip(host), ":", port) }

// hosts is the network and its namespaces, which the kernel removes with this process.
type hosts struct {
	network *network.Network
	begin   [hostCount]func(*exec.Cmd) error
}

func newHosts() (*hosts, error) {
	h := &hosts{network: network.New()}
	h.network.Sleep = sleepExactly
	runtime.GOMAXPROCS(2 * hostCount) // a link keeps its P while it sleeps in a system call
	if err := h.network.Outside(ip(client)); err != nil {
		return nil, err
	}
	for n := firstNode; n < hostCount; n++ {
		host, err := h.network.Host(ip(n))
		if err != nil {
			return nil, err
		}
		h.begin[n] = host.Begin
		mtu := "9000" // larger packets would hide the round trips of TCP's slow start
		if n == objectStore {
			mtu = "1500"
		}
		cmd := exec.Command("ip", "link", "set", "group", "default", "mtu", mtu)
		if err := errors.Join(host.Begin(cmd), cmd.Wait()); err != nil {
			return nil, fmt.Errorf("set the MTU with ip: %w", err)
		}
	}
	return h, nil
}

func sleepExactly(d time.Duration) {
	for end := time.Now().Add(d); d > 0; d = time.Until(end) {
		_, _ = unix.Select(0, nil, nil, nil, new(unix.NsecToTimeval(d.Nanoseconds()))) // repeated if interrupted
	}
}

// delay sets what the network adds to a round trip.
func (h *hosts) delay(betweenHosts, toS3 time.Duration) {
	for from := range hostCount {
		for to := range hostCount {
			added := betweenHosts
			if from == objectStore || to == objectStore {
				added = toS3
			}
			h.network.Set(network.Direction{From: ip(from), To: ip(to)}, network.Fault{Delay: added / 2})
		}
	}
}

// roundTrip returns the median milliseconds in which a host's kernel refuses a connection.
func roundTrip(ctx context.Context, host int) (float64, error) {
	var millis [9]float64
	for i := range millis {
		began := time.Now()
		if _, err := new(net.Dialer).DialContext(ctx, "tcp", address(host, closedPort)); !errors.Is(err, syscall.ECONNREFUSED) {
			return 0, fmt.Errorf("time a round trip to %v: want a refused connection, got %v", ip(host), err)
		}
		millis[i] = time.Since(began).Seconds() * 1e3
	}
	slices.Sort(millis[:])
	return millis[len(millis)/2], nil
}
