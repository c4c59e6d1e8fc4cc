// Package network joins hosts of one machine by a network that it can cut and slow, one direction of one pair of hosts at a
// time.
//
// It hides Linux: a host is a thread with a network and mounts of its own, and its only way out is a device whose other end is
// read here. Its invariant: a packet between two hosts passes through Network, which loses it, keeps it for a while or hands it
// on, as the fault of that direction says at that moment; nobody is told, as nobody is by a wire. Nothing outlives the process:
// what the system gives for a host it takes back with its thread.
//
// Where there are no namespaces to be had, a host is an address of loopback, and Proxy does to connections what Network does to packets:
//
//	caller ──▶ address:front ── Proxy ──▶ address:port, the host's process
//
// There the invariant holds as long as processes are told, and tell one another, of fronts only.
//
// It belongs to the proof of clusters, and knows none.
package network

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// packetBytes is the largest packet that a device is told to send: few of them carry much, since each costs two system calls.
	packetBytes = 16 << 10
	// heldPackets is how many packets may be on a slow link, as in a router; more are lost.
	heldPackets = 4096
)

// Network is the wires between hosts.
type Network struct {
	*Faults
	// Sleep, if set before Run, waits out delays. Go's timers can be a millisecond late.
	Sleep func(time.Duration)
	ports map[netip.Addr]*port // all are there when Run begins
}

// port is where the network meets a host.
type port struct {
	device io.ReadWriteCloser  // takes and gives one packet at a time
	held   map[*port]chan held // by receiver, so that a slow link holds up no other
}

// held is a packet on a slow link.
type held struct {
	until  time.Time
	packet []byte
}

// New is a network without hosts.
func New() *Network {
	return &Network{Faults: NewFaults(), ports: map[netip.Addr]*port{}}
}

// Join adds a host before Run. The device is closed by Run.
func (n *Network) Join(address netip.Addr, device io.ReadWriteCloser) {
	n.ports[address] = &port{device: device, held: map[*port]chan held{}}
}

// Run carries packets until ctx is done.
func (n *Network) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for address, p := range n.ports {
		for _, to := range n.ports {
			link := make(chan held, heldPackets)
			p.held[to] = link
			group.Go(func() error { n.deliver(ctx, link, to); return nil })
		}
		group.Go(func() error {
			if err := n.carry(p); err != nil {
				return fmt.Errorf("network of %v: %w", address, err)
			}
			return nil
		})
	}
	group.Go(func() error {
		<-ctx.Done()
		for _, p := range n.ports {
			_ = p.device.Close() // it ends the reading above; there is nothing to lose
		}
		return nil
	})
	return group.Wait()
}

// carry passes on what a host sends, until its device is closed.
func (n *Network) carry(from *port) error {
	packet := make([]byte, packetBytes)
	for {
		size, err := from.device.Read(packet)
		if errors.Is(err, fs.ErrClosed) || errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		d, ok := directionOf(packet[:size])
		to := n.ports[d.To]
		if !ok || to == nil {
			continue // the system's own words, for no host
		}
		switch fault, _ := n.meet(d); {
		case fault.Cut:
		case fault.Refuse:
			if reset := resetFor(packet[:size]); reset != nil {
				from.take(reset)
			}
		case fault.Delay > 0:
			select {
			case from.held[to] <- held{time.Now().Add(fault.Delay), append([]byte(nil), packet[:size]...)}:
			default: // a router that is full loses packets too
			}
		default:
			to.take(packet[:size])
		}
	}
}

// deliver hands on what is held, in order.
func (n *Network) deliver(ctx context.Context, link <-chan held, to *port) {
	for {
		select {
		case <-ctx.Done():
			return
		case h := <-link:
			if n.Sleep != nil {
				n.Sleep(time.Until(h.until))
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Until(h.until)):
				to.take(h.packet)
			}
		}
	}
}

// take gives a packet to the host. One that its device refuses is lost, and sent again by who cares.
func (p *port) take(packet []byte) { _, _ = p.device.Write(packet) }

// directionOf reads the addresses of an IPv4 packet.
func directionOf(packet []byte) (Direction, bool) {
	const headerBytes, version4 = 20, 4
	if len(packet) < headerBytes || packet[0]>>4 != version4 {
		return Direction{}, false
	}
	return Direction{From: netip.AddrFrom4([4]byte(packet[12:16])), To: netip.AddrFrom4([4]byte(packet[16:20]))}, true
}
