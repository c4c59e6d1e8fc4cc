package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// knockAgain is the pause between two looks whether a process listens: short beside a failover, which it adds to.
const knockAgain = 20 * time.Millisecond

// Proxy joins hosts that are addresses of loopback, for a user who cannot have namespaces. The process of each listens at one port and
// tells others a second one, its front, where the proxy listens.
type Proxy struct {
	*Faults
	port, front uint16
	hosts       []*Host // all are there when Run begins
}

// NewProxy is one without hosts.
func NewProxy(port, front uint16) *Proxy {
	return &Proxy{Faults: NewFaults(), port: port, front: front}
}

// Host makes a host before Run. It has no mounts of its own. Its thread waits for work until Close.
func (p *Proxy) Host(address netip.Addr) (*Host, error) {
	h := newHost(address)
	p.hosts = append(p.hosts, h)
	return h, nil
}

// Run carries connections until ctx is done.
func (p *Proxy) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	group, ctx := errgroup.WithContext(ctx)
	for _, h := range p.hosts {
		group.Go(func() error {
			for p.awaitProcess(ctx, h) {
				if err := p.standIn(ctx, h, &calls); err != nil {
					return fmt.Errorf("proxy of %v: %w", h.Address, err)
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// awaitProcess waits until the process of a host listens; false when ctx ends first.
func (p *Proxy) awaitProcess(ctx context.Context, h *Host) bool {
	for wait(ctx, knockAgain) {
		if conn, err := p.dial(ctx, h); err == nil {
			_ = conn.Close() // nothing was said on it
			return true
		}
	}
	return false
}

// standIn listens at the front of a host until its process refuses a call. Those who come later are refused themselves, which is how
// they tell one who is dead from one who is cut off.
func (p *Proxy) standIn(ctx context.Context, h *Host, calls *sync.WaitGroup) error {
	front, err := net.ListenTCP("tcp4", net.TCPAddrFromAddrPort(netip.AddrPortFrom(h.Address, p.front)))
	if err != nil {
		return err
	}
	shut := func() { _ = front.Close() } // it ends Accept, and may be done twice
	defer shut()
	defer context.AfterFunc(ctx, shut)()
	for {
		caller, err := front.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		calls.Go(func() {
			from, known := p.hostOf(caller)
			if !known { // it could be from behind a cut
				_ = caller.Close() // nothing of it was passed on
				return
			}
			err := p.Relay(ctx, Direction{From: from, To: h.Address}, caller, func() (Stream, error) { return p.dial(ctx, h) })
			if errors.Is(err, syscall.ECONNREFUSED) { // of any other the caller learns by the end of its connection
				shut()
			}
		})
	}
}

func (p *Proxy) dial(ctx context.Context, h *Host) (*net.TCPConn, error) {
	return (&net.Dialer{}).DialTCP(ctx, "tcp4", netip.AddrPort{}, netip.AddrPortFrom(h.Address, p.port))
}

// hostOf is where a call comes from: the host whose process has the calling socket, or no address for this process, which is outside.
// Neither a stranger is known, nor who has hung up already.
func (p *Proxy) hostOf(caller net.Conn) (_ netip.Addr, known bool) {
	socket, found := otherEnd(caller)
	if !found {
		return netip.Addr{}, false
	}
	for _, h := range p.hosts {
		if holds(h.process(), socket) {
			return h.Address, true
		}
	}
	return netip.Addr{}, holds(os.Getpid(), socket)
}
