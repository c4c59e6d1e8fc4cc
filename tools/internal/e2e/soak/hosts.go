package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// The ports of each host are offsets from -port. Its default is below the ports that other tests and
// outgoing connections choose from, so a killed process gets its ports back.
const (
	serverPort = iota // RPC, Kafka, PostgreSQL or the service
	_                 // a broker's controller
	frontPort         // the proxy, through which other hosts reach serverPort
	controlPort
	dataPort
	pprofPort
	portCount
)

// hosts gives each server a loopback address, behind a proxy that can damage the path between any two.
type hosts struct {
	port  int
	proxy *network.Proxy
	stop  func() error

	all, nodes, brokers []*network.Host
	postgres, service   *network.Host
}

func (h *hosts) address(host *network.Host, offset int) string {
	return fmt.Sprint(host.Address, ":", h.port+offset)
}

// start creates the hosts from 127.21.0.1 on: Weir's, the brokers, PostgreSQL and the service.
func (h *hosts) start(ctx context.Context) error {
	const nodes = jobManagers + taskManagers
	h.proxy = network.NewProxy(uint16(h.port+serverPort), uint16(h.port+frontPort))
	for i := range byte(nodes + brokers + 2) {
		host, err := h.proxy.Host(netip.AddrFrom4([4]byte{127, 21, 0, 1 + i}))
		if err != nil {
			return err
		}
		h.all = append(h.all, host)
		for offset := range portCount {
			l, err := net.Listen("tcp", h.address(host, offset))
			if err != nil {
				return fmt.Errorf("%w; choose other ports with -port", err)
			}
			l.Close() // it was never used
		}
	}
	h.nodes, h.brokers = h.all[:nodes], h.all[nodes:][:brokers]
	h.postgres, h.service = h.all[nodes+brokers], h.all[nodes+brokers+1]
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- h.proxy.Run(ctx) }()
	h.stop = func() error { cancel(); return <-ended }
	return nil
}

func (h *hosts) setPath(from, to *network.Host, d damage) {
	h.proxy.Set(network.Direction{From: from.Address, To: to.Address}, d.out)
	h.proxy.Set(network.Direction{From: to.Address, To: from.Address}, d.back)
}

// heldTraffic reports whether any cut has had an effect.
func (h *hosts) heldTraffic() bool {
	for _, from := range h.all {
		for _, to := range h.all {
			if h.proxy.Stopped(network.Direction{From: from.Address, To: to.Address}) > 0 {
				return true
			}
		}
	}
	return false
}

func (h *hosts) close() error {
	for _, host := range h.all {
		host.Close()
	}
	if h.stop == nil {
		return nil
	}
	return h.stop()
}
