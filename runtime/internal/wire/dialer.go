package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	// dialTimeout bounds a dial, which takes milliseconds unless a firewall drops the packets.
	dialTimeout = 5 * time.Second
	// firstPause and lastPause bound the exponential backoff between dials. A restarted process is
	// found at once and a new leader within a second, and an absent one costs almost nothing.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
	// reachLimit is how long channels wait for an unreachable process: the heartbeat timeout.
	reachLimit = 5 * time.Second
)

// dialer maintains a connection to one address for as long as it has users.
type dialer struct {
	host     *Host
	address  string
	endpoint string // the first one wanted at this address; empty for a seed
	users    int    // guarded by the host's mu; never 0 for a seed
	unwanted chan struct{}

	process string // name of the process last found there
	said    string // the last error that was logged
}

// want keeps an address dialed until the matching unwant. endpoint is expected there, if set.
func (h *Host) want(address, endpoint string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	d := h.dialers[address]
	if d == nil {
		d = &dialer{host: h, address: address, endpoint: endpoint, unwanted: make(chan struct{})}
		h.dialers[address] = d
		h.dials.Put(d)
	}
	d.users++
}

func (h *Host) unwant(address string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d := h.dialers[address]; d != nil {
		if d.users--; d.users == 0 {
			delete(h.dialers, address)
			close(d.unwanted)
		}
	}
}

func (d *dialer) run(ctx context.Context) {
	since := time.Now()
	for retry := 1; ; retry++ {
		connected, err := d.connect(ctx)
		if connected {
			retry, since = 1, time.Now()
		} else if err != nil && time.Since(since) > reachLimit {
			d.host.unreachable(d.address, err)
		}
		pause := backoff.Delay(firstPause, lastPause, retry)
		wait := time.NewTimer(pause/2 + rand.N(pause/2)) // jitter, so that processes do not reconnect together
		select {
		case <-ctx.Done():
		case <-d.unwanted:
		case <-wait.C:
			continue
		}
		wait.Stop()
		return
	}
}

// connect dials and runs a connection until it ends, or waits for an existing one to end. It
// reports whether there was a connection.
func (d *dialer) connect(ctx context.Context) (bool, error) {
	if l := d.existing(); l != nil {
		select {
		case <-l.done:
		case <-d.unwanted:
		case <-ctx.Done():
		}
		return true, nil
	}
	l, err := d.dial(ctx)
	if err != nil {
		var refused *refusal
		if errors.As(err, &refused) && refused.reason == reasonConnected {
			return d.existing() != nil, nil
		}
		if ctx.Err() == nil && err.Error() != d.said {
			d.said = err.Error()
			d.host.log.Warn("cannot connect to process; retrying", "address", d.address, "err", err)
		}
		return false, err
	}
	d.said = ""
	l.run(ctx)
	return true, nil
}

// existing returns the link to the process at this address, or nil. A seed's address may be spelled
// differently from the one that the process advertises.
func (d *dialer) existing() *link {
	h := d.host
	h.mu.Lock()
	defer h.mu.Unlock()
	at := Place{Endpoint: d.endpoint, Address: d.address}
	if l := h.links[d.process]; l != nil && (d.endpoint == "" || at.is(&l.peer)) {
		return l
	}
	return h.way(at)
}

func (d *dialer) dial(ctx context.Context) (*link, error) {
	within, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := d.host.config.Dial(within, d.address)
	if err != nil {
		return nil, err
	}
	l, err := d.greet(ctx, raw)
	if err != nil {
		if l != nil {
			d.host.discard(l, err)
		}
		_ = raw.Close() // err is the error to report
		return nil, err
	}
	return l, nil
}

func (d *dialer) greet(ctx context.Context, raw net.Conn) (l *link, err error) {
	conn := raw
	if h := d.host; h.certs != nil {
		conf := h.certs.Client()
		if h.config.ManagerCertName != "" {
			conf = h.certs.AnyName() // see checkRole
		} else if conf.ServerName == "" {
			conf = conf.Clone()
			if conf.ServerName, _, err = net.SplitHostPort(d.address); err != nil {
				return nil, fmt.Errorf("name of the process at %s: %w", d.address, err)
			}
		}
		if conn, err = h.secure(ctx, tls.Client(raw, conf)); err != nil {
			return nil, err
		}
	}
	s, err := d.host.greet(ctx, conn, true, func(s *session) error {
		l = newLink(d.host, s, raw)
		return d.host.admit(ctx, l)
	})
	if s.hello != nil {
		d.process = s.hello.Name
	}
	return l, err
}
