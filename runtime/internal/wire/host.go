package wire

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/shared/certs"
)

const (
	// maxPending limits concurrent handshakes, and so the resources of unauthenticated peers.
	maxPending = 64
	// acceptPause is the delay after Accept fails, for example for lack of file descriptors.
	acceptPause = 100 * time.Millisecond
)

// HostConfig configures a Host. TLS or Token is required; Address, Seeds and Dial are optional.
type HostConfig struct {
	Cluster  string // cluster ID; processes of other clusters are refused
	Role     string // for logs and views
	Name     string // of the process; unique in the cluster, and stable across restarts
	Address  string // host:port where other processes reach Listener
	Seeds    []string
	Listener net.Listener
	TLS      *functions.TLS // mutual TLS; CA, certificate and key are all required
	Token    Token          // shared by the cluster; the only authentication without TLS
	Log      *slog.Logger
	// ManagerCertName, if set, is the DNS name that the certificate of a JobManager or
	// ResourceManager must have. Certificates then identify roles instead of addresses.
	ManagerCertName string
	// Verify, if set, may refuse a process that this one has dialed. Both log the error, and the
	// connection is retried.
	Verify func(context.Context, Peer) error
	// Objected, if set, receives the text of another process's Objection. It must not block.
	Objected func(text string)
	// Dial replaces TCP if set. Tests use it for their own networks.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Host is the transport between processes. It has one connection to each other process, which all
// endpoints and tasks share. Endpoints and exchanges may be created before Run.
type Host struct {
	config      HostConfig
	log         *slog.Logger
	incarnation uint64
	certs       *certs.Files // nil without TLS
	dials       *Inbox[*dialer]
	stale       atomic.Uint64 // see Stale

	mu        sync.Mutex // guards the fields below; never held while blocking
	endpoints map[string]*Endpoint
	links     map[string]*link     // by process name
	routes    map[string]*link     // by endpoint name
	lives     map[string][]Peer    // known incarnations by name; all but the last were replaced
	dialers   map[string]*dialer   // by address
	greeting  map[uint64]bool      // incarnations that this side dialed and is in a handshake with
	waiting   map[string][]*outlet // channels with frames but no connection, by endpoint
	exchanges map[Attempt]*Exchange
	apart     map[string]time.Time // endpoints that could not be reached, and when
	watchers  map[*Place]func()    // see WatchPeer
}

// NewHost returns a Host, which owns the listener, and loads its certificates. Run starts it.
func NewHost(config HostConfig) (*Host, error) {
	own := hello{Cluster: config.Cluster, Peer: Peer{Role: config.Role, Name: config.Name, Address: config.Address}, Nonce: make([]byte, nonceBytes)}
	if err := own.check(); err != nil {
		return nil, fmt.Errorf("cluster id, role, name or address of this process: %w", err)
	}
	h := &Host{
		config: config, log: config.Log, dials: NewInbox[*dialer](nil), endpoints: map[string]*Endpoint{},
		links: map[string]*link{}, routes: map[string]*link{}, lives: map[string][]Peer{}, dialers: map[string]*dialer{},
		greeting: map[uint64]bool{}, waiting: map[string][]*outlet{}, exchanges: map[Attempt]*Exchange{}, apart: map[string]time.Time{},
		watchers: map[*Place]func(){},
	}
	switch t := config.TLS; {
	case t == nil && len(config.Token) < minTokenBytes:
		return nil, fmt.Errorf("the join token has %d bytes: without certificates it needs at least %d random bytes", len(config.Token), minTokenBytes)
	case t != nil && (t.CA == "" || t.Cert == "" || t.Key == ""):
		return nil, errors.New("mutual TLS between processes needs all of ca, cert and key")
	case t != nil:
		var err error
		if h.certs, err = certs.Open(t, h.log); err != nil {
			return nil, err
		}
	}
	if config.Dial == nil {
		h.config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", address)
		}
	}
	var id [8]byte
	_, _ = rand.Read(id[:]) // it never fails
	h.incarnation = binary.LittleEndian.Uint64(id[:])
	for _, address := range config.Seeds {
		h.want(address, "")
	}
	return h, nil
}

// Join adds an endpoint, replacing any with the same name. Call it before Run, because peers learn
// of endpoints only when they connect.
func (h *Host) Join(name string) *Endpoint {
	e := newEndpoint(name, h)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endpoints[name] = e
	return e
}

func (h *Host) self() Peer {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := Peer{Role: h.config.Role, Name: h.config.Name, Incarnation: h.incarnation, Address: h.config.Address, Level: 1, Features: SupportedFeatures()}
	for name := range h.endpoints {
		p.Endpoints = append(p.Endpoints, name)
	}
	return p
}

// Peer returns the process that hosts an endpoint, if it is connected.
func (h *Host) Peer(endpoint string) (Peer, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.routes[endpoint]; l != nil {
		return l.peer, true
	}
	return Peer{}, false
}

// Stale counts the frames and messages dropped because their receiver no longer exists.
func (h *Host) Stale() uint64 { return h.stale.Load() }

// Run accepts and dials connections until ctx is done. It then flushes queued data, notifies the
// peers, and waits for its goroutines.
func (h *Host) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	stop := context.AfterFunc(ctx, func() { _ = h.config.Listener.Close() }) // ends Accept
	defer stop()
	group.Go(func() error { return h.accept(ctx, group) })
	group.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-h.dials.Ready():
			}
			for _, d := range h.dials.Take(nil) {
				group.Go(func() error { d.run(ctx); return nil })
			}
		}
	})
	if err := group.Wait(); err != nil {
		return fmt.Errorf("listen for processes at %s: %w", h.config.Listener.Addr(), err)
	}
	return nil
}

func (h *Host) accept(ctx context.Context, group *errgroup.Group) error {
	pending := make(chan struct{}, maxPending)
	for {
		conn, err := h.config.Listener.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = conn.Close() // not used yet
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil:
			h.log.Warn("cannot accept connection", "err", err)
			backoff.Sleep(ctx, acceptPause)
			continue
		}
		select {
		case pending <- struct{}{}:
			group.Go(func() error { h.serve(ctx, conn, func() { <-pending }); return nil })
		default:
			h.log.Warn("connection closed: too many handshakes at once", "from", conn.RemoteAddr(), "limit", maxPending)
			_ = conn.Close() // the peer can retry
		}
	}
}

// serve performs the handshake on an accepted connection, calls greeted, and runs the link.
func (h *Host) serve(ctx context.Context, raw net.Conn, greeted func()) {
	conn, l := raw, (*link)(nil)
	var err error
	if h.certs != nil {
		conn, err = h.secure(ctx, tls.Server(raw, h.certs.Mutual()))
	}
	if err == nil {
		_, err = h.greet(ctx, conn, false, func(s *session) error {
			l = newLink(h, s, raw)
			return h.admit(ctx, l)
		})
	}
	greeted()
	if err != nil {
		if l != nil {
			h.discard(l, err)
		}
		_ = raw.Close() // err is the error to report
		level := slog.LevelWarn
		var refused *refusal
		switch {
		case errors.Is(err, io.EOF): // only a probe, such as from a standby JobManager
			level = slog.LevelDebug
		case errors.As(err, &refused) && refused.reason == reasonConnected: // simultaneous dials
			level = slog.LevelDebug
		}
		if ctx.Err() == nil {
			h.log.Log(ctx, level, "connection refused", "from", raw.RemoteAddr(), "err", err)
		}
		return
	}
	l.run(ctx)
}

func (h *Host) secure(ctx context.Context, conn *tls.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w: both sides need certificates from the same CA, valid for the host name in the address", err)
	}
	return conn, nil
}

func (h *Host) send(from, to string, message Message, needNot bool) bool {
	h.mu.Lock()
	sender, target, l := h.endpoints[from], h.endpoints[to], h.routes[to]
	h.mu.Unlock()
	switch {
	case target != nil:
		target.inbox.Put(Delivery{From: from, Body: Encode(message)})
	case l == nil:
		return false
	default:
		if response := l.peer.refuse(message); response != nil {
			sender.inbox.Put(Delivery{From: to, Message: response})
			return true
		}
		p := packet{kind: packetControl, payload: appendControl(nil, from, to, message)}
		if needNot {
			return l.offer(p)
		}
		l.put(p)
	}
	return true
}

func (h *Host) reaches(to string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.endpoints[to] != nil || h.routes[to] != nil
}

// introduce implements transport. A peer that connects concurrently may be announced twice.
func (h *Host) introduce(e *Endpoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.routes {
		e.tell(name, &Here{})
	}
}

// appendControl appends a control payload: two names, each after a length byte, and the message.
func appendControl(b []byte, from, to string, message Message) []byte {
	body := Encode(message)
	b = append(b, make([]byte, 0, 2+len(from)+len(to)+len(body))...)
	b = append(append(b, byte(len(from))), from...)
	b = append(append(b, byte(len(to))), to...)
	return append(b, body...)
}

func parseControl(b []byte) (from, to string, message Message, err error) {
	for _, name := range []*string{&from, &to} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return "", "", nil, fmt.Errorf("%w: invalid endpoint names in a control message", errPacket)
		}
		*name, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}
	message, err = Decode(b)
	return from, to, message, err
}
