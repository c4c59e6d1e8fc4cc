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
	"github.com/weir-run/weir/internal/shared/certs"
)

const (
	// maxPending is how many handshakes go on at once: strangers hold no more of this process than so many of them.
	maxPending = 64
	// acceptPause is how long no connection is taken when the system has no room for one, such as no file descriptor.
	acceptPause = 100 * time.Millisecond
)

// HostConfig is what a Host is made of. TLS or Token has to be there; Address, Seeds and Dial need not.
type HostConfig struct {
	Cluster  string // id of the cluster; processes of another one are refused
	Role     string // for logs and views
	Name     string // of the process, unique in its cluster; the same again after a restart
	Address  string // host:port where other processes reach Listener
	Seeds    []string
	Listener net.Listener
	TLS      *functions.TLS // certificates, of which none may miss: both sides show one
	Token    Token          // shared by the cluster; without TLS it is all that keeps strangers out
	Log      *slog.Logger
	// ManagerCertName, if set, is the DNS name that the certificate of a JobManager or
	// ResourceManager must have. Certificates then identify roles instead of addresses.
	ManagerCertName string
	// Verify, if set, may refuse a process that this one has dialed. Both log the error, and the
	// connection is retried.
	Verify func(context.Context, Peer) error
	// Objected, if set, receives the text of another process's Objection. It must not block.
	Objected func(text string)
	// Dial is how addresses are reached; nil is TCP. For tests, which have networks of their own.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Host is the transport between processes: it has one connection with every other process, for all endpoints and tasks of
// the two. Endpoints and exchanges may be made before Run.
type Host struct {
	config      HostConfig
	log         *slog.Logger
	incarnation uint64
	certs       *certs.Files // nil without TLS
	dials       *Inbox[*dialer]
	stale       atomic.Uint64 // frames and messages for nobody here

	mu        sync.Mutex // guards what follows; no call that blocks is made while it is held
	endpoints map[string]*Endpoint
	links     map[string]*link     // by name of the process
	routes    map[string]*link     // by name of the endpoint
	lives     map[string][]Peer    // incarnations of a process that were met; all but the last were replaced
	dialers   map[string]*dialer   // by address
	greeting  map[uint64]bool      // incarnations with which this side, having dialed, shakes hands
	waiting   map[string][]*outlet // channels that have frames and no connection, by endpoint
	exchanges map[Attempt]*Exchange
	apart     map[string]time.Time // endpoints that could not be reached, and when
	watchers  map[*Place]func()    // see WatchPeer
}

// NewHost makes a Host and reads its certificates; nothing runs before Run. The listener is the Host's from then on.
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

// Join adds an endpoint, before Run: other processes learn of endpoints when they connect. A name joined twice replaces the
// first.
func (h *Host) Join(name string) *Endpoint {
	e := newEndpoint(name, h)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endpoints[name] = e
	return e
}

// self is what this process says of itself.
func (h *Host) self() Peer {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := Peer{Role: h.config.Role, Name: h.config.Name, Incarnation: h.incarnation, Address: h.config.Address, Level: 1, Features: SupportedFeatures()}
	for name := range h.endpoints {
		p.Endpoints = append(p.Endpoints, name)
	}
	return p
}

// Peer says which process has an endpoint, while there is a connection with it.
func (h *Host) Peer(endpoint string) (Peer, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.routes[endpoint]; l != nil {
		return l.peer, true
	}
	return Peer{}, false
}

// Stale counts frames and messages that were dropped, because nobody here waits for them any more.
func (h *Host) Stale() uint64 { return h.stale.Load() }

// Run takes connections and makes them, until ctx is done; then it sends what waits, says farewell and joins everything.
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
				_ = conn.Close() // nothing was said on it
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		case err != nil:
			h.log.Warn("cannot accept connection", "err", err)
			select {
			case <-ctx.Done():
			case <-time.After(acceptPause):
			}
			continue
		}
		select {
		case pending <- struct{}{}:
			group.Go(func() error { h.serve(ctx, conn, func() { <-pending }); return nil })
		default:
			h.log.Warn("connection closed: too many handshakes at once", "from", conn.RemoteAddr(), "limit", maxPending)
			_ = conn.Close() // it may come again
		}
	}
}

// serve shakes hands on a connection that was taken, and then runs it. greeted is called between the two.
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
		_ = raw.Close() // the error says what matters
		level := slog.LevelWarn
		var refused *refusal
		switch {
		case errors.Is(err, io.EOF): // the other side only wanted to know who listens, as JobManagers do that stand by
			level = slog.LevelDebug
		case errors.As(err, &refused) && refused.reason == reasonConnected: // both have dialed
			level = slog.LevelDebug
		}
		if ctx.Err() == nil {
			h.log.Log(ctx, level, "connection refused", "from", raw.RemoteAddr(), "err", err)
		}
		return
	}
	l.run(ctx)
}

// secure shakes the hands of TLS.
func (h *Host) secure(ctx context.Context, conn *tls.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w: both sides need certificates from the same CA, valid for the host name in the address", err)
	}
	return conn, nil
}

// send implements transport.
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

// reaches implements transport.
func (h *Host) reaches(to string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.endpoints[to] != nil || h.routes[to] != nil
}

// introduce implements transport. Of one that comes at this moment the endpoint may be told twice.
func (h *Host) introduce(e *Endpoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range h.routes {
		e.tell(name, &Here{})
	}
}

// appendControl appends the payload of a packet: the names, each behind its length in a byte, and the message.
func appendControl(b []byte, from, to string, message Message) []byte {
	body := Encode(message)
	b = append(b, make([]byte, 0, 2+len(from)+len(to)+len(body))...)
	b = append(append(b, byte(len(from))), from...)
	b = append(append(b, byte(len(to))), to...)
	return append(b, body...)
}

// parseControl gives the parts of a control packet's payload.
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
