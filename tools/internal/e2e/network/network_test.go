package network_test

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// device is a host of which the test says what it sends and sees what it gets.
type device struct {
	sends chan []byte
	got   []string
	at    []time.Time
}

func (d *device) Read(p []byte) (int, error) {
	packet, open := <-d.sends
	if !open {
		return 0, io.EOF
	}
	return copy(p, packet), nil
}

func (d *device) Write(p []byte) (int, error) {
	d.got, d.at = append(d.got, string(p[20:])), append(d.at, time.Now())
	return len(p), nil
}

func (d *device) Close() error { close(d.sends); return nil }

var (
	alice = netip.MustParseAddr("198.18.0.1")
	bob   = netip.MustParseAddr("198.18.0.2")
	carol = netip.MustParseAddr("198.18.0.3")
)

// packet is an IPv4 packet as far as the network looks at it.
func packet(from, to netip.Addr, text string) []byte {
	header := make([]byte, 20)
	header[0] = 4 << 4
	copy(header[12:], from.AsSlice())
	copy(header[16:], to.AsSlice())
	return append(header, text...)
}

// run joins three hosts, and hands them over once the network runs.
func run(t *testing.T, with func(n *network.Network, a, b, c *device)) {
	synctest.Test(t, func(t *testing.T) {
		n, devices := network.New(), []*device{}
		for _, address := range []netip.Addr{alice, bob, carol} {
			d := &device{sends: make(chan []byte)}
			n.Join(address, d)
			devices = append(devices, d)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- n.Run(ctx) }()
		with(n, devices[0], devices[1], devices[2])
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestAPacketGoesToItsHostAndNoOther(t *testing.T) {
	run(t, func(_ *network.Network, a, b, c *device) {
		a.sends <- packet(alice, bob, "hello")
		a.sends <- packet(alice, netip.MustParseAddr("198.18.0.9"), "nobody")
		a.sends <- append([]byte{6 << 4}, make([]byte, 60)...) // IPv6: what a device says when it is switched on
		a.sends <- []byte{4 << 4}
		synctest.Wait()
		if !slices.Equal(b.got, []string{"hello"}) || a.got != nil || c.got != nil {
			t.Errorf("%q, %q and %q came", a.got, b.got, c.got)
		}
	})
}

func TestACutLosesWhatGoesItsWayUntilItIsMended(t *testing.T) {
	run(t, func(n *network.Network, a, b, c *device) {
		n.Set(network.Direction{From: alice, To: bob}, network.Fault{Cut: true})
		a.sends <- packet(alice, bob, "lost")
		a.sends <- packet(alice, carol, "elsewhere")
		b.sends <- packet(bob, alice, "back")
		synctest.Wait()
		n.Set(network.Direction{From: alice, To: bob}, network.Fault{})
		a.sends <- packet(alice, bob, "whole")
		synctest.Wait()
		if !slices.Equal(a.got, []string{"back"}) || !slices.Equal(b.got, []string{"whole"}) || !slices.Equal(c.got, []string{"elsewhere"}) {
			t.Errorf("%q, %q and %q came", a.got, b.got, c.got)
		}
		if there, back := n.Stopped(toBob), n.Stopped(toAlice); there != 1 || back != 0 {
			t.Errorf("%d and %d packets are counted as lost", there, back)
		}
	})
}

func TestASlowWayDeliversLaterAndInOrder(t *testing.T) {
	run(t, func(n *network.Network, a, b, _ *device) {
		const delay = 70 * time.Millisecond
		n.Set(network.Direction{From: alice, To: bob}, network.Fault{Delay: delay})
		begun := time.Now()
		a.sends <- packet(alice, bob, "one")
		time.Sleep(delay / 2)
		a.sends <- packet(alice, bob, "two")
		time.Sleep(2 * delay)
		synctest.Wait()
		if !slices.Equal(b.got, []string{"one", "two"}) || b.at[0].Sub(begun) != delay || b.at[1].Sub(begun) != delay*3/2 {
			t.Errorf("%q came at %v, begun at %v", b.got, b.at, begun)
		}
	})
}
