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
	// dialTimeout bounds connecting: it takes milliseconds, unless a packet filter is silent.
	dialTimeout = 5 * time.Second
	// firstPause and lastPause bound the time between two attempts to connect, which doubles: a process that restarts is found
	// at once, a JobManager that begins to lead within a second, and one that stays away costs next to nothing.
	firstPause = 50 * time.Millisecond
	lastPause  = time.Second
	// reachLimit is how long channels wait for a process that cannot be reached: as long as a TaskManager may be silent.
	reachLimit = 5 * time.Second
)

// dialer keeps a connection with the process at one address, for as long as somebody wants it.
type dialer struct {
	host     *Host
	address  string
	endpoint string // that was first looked for there; empty for a seed
	users    int    // guarded by the host's mu; a seed's are never none
	unwanted chan struct{}

	process string // that was met there
	said    string // the last error that was logged
}

// want has an address dialed until unwant is called as often. endpoint is whom to find there, when that is known.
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
		wait := time.NewTimer(pause/2 + rand.N(pause/2)) // so that processes that lost the same peer do not come back at once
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

// connect makes a connection and runs it to its end, or waits for the end of the one that there is. It says whether there was
// one.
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

// existing is the connection with the process of this address, if there is one. The address of a seed may be written in another
// way than the process does.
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
		_ = raw.Close() // the error says what matters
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
