package wire_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// streets is a test network: loopback, or in-memory pipes for fake time.
type streets struct {
	pipes bool
	wrap  func(net.Conn) net.Conn // if set, wraps dialed connections

	mu    sync.Mutex // guards the fields below
	doors map[string]chan net.Conn
	conns []net.Conn
	shut  bool // all dials fail
}

// door is a listener for pipes.
type door struct {
	address string
	arrived chan net.Conn
	once    sync.Once
	closed  chan struct{}
}

func (d *door) Accept() (net.Conn, error) {
	select {
	case c := <-d.arrived:
		return c, nil
	case <-d.closed:
		return nil, net.ErrClosed
	}
}

func (d *door) Close() error   { d.once.Do(func() { close(d.closed) }); return nil }
func (d *door) Addr() net.Addr { return &net.UnixAddr{Name: d.address} }

func (s *streets) listen(t testing.TB, address string) net.Listener {
	t.Helper()
	if !s.pipes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.doors == nil {
		s.doors = map[string]chan net.Conn{}
	}
	s.doors[address] = make(chan net.Conn)
	return &door{address: address, arrived: s.doors[address], closed: make(chan struct{})}
}

func (s *streets) dial(ctx context.Context, address string) (net.Conn, error) {
	var conn net.Conn
	s.mu.Lock()
	at, shut := s.doors[address], s.shut
	s.mu.Unlock()
	if shut || s.pipes && at == nil {
		return nil, errors.New("connection refused")
	}
	if s.pipes {
		ours, theirs := net.Pipe()
		select {
		case at <- theirs:
			conn = ours
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	} else {
		var err error
		if conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", address); err != nil {
			return nil, err
		}
	}
	if s.wrap != nil {
		conn = s.wrap(conn)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, conn)
	return conn, nil
}

// cut breaks every connection abruptly. With shut, dials fail until open is called.
func (s *streets) cut(shut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shut = shut
	for _, c := range s.conns {
		_ = c.Close() // it may be closed
	}
	s.conns = nil
}

func (s *streets) open() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shut = false
}

// journal is a log that tests read.
type journal struct {
	mu    sync.Mutex // guards the fields below
	text  bytes.Buffer
	wants []want
}

type want struct {
	text  string
	found chan struct{}
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.text.Write(b)
	j.wants = filter(j.wants, j.text.String())
	return len(b), nil
}

func filter(wants []want, text string) []want {
	var left []want
	for _, w := range wants {
		if strings.Contains(text, w.text) {
			close(w.found)
			continue
		}
		left = append(left, w)
	}
	return left
}

// await waits until the log contains text.
func (j *journal) await(t testing.TB, text string) {
	t.Helper()
	found := make(chan struct{})
	j.mu.Lock()
	j.wants = filter(append(j.wants, want{text, found}), j.text.String())
	j.mu.Unlock()
	select {
	case <-found:
	case <-t.Context().Done():
		t.Fatalf("the log does not say %q:\n%s", text, j.String())
	}
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

const token = wire.Token("0123456789abcdef-secret")

// process is a running Host.
type process struct {
	*wire.Host
	endpoint *wire.Endpoint // has the process's name, and is watching
	address  string
	log      *journal
	stop     func() // graceful and idempotent
}

// start runs a process with one endpoint, and ends it with the test.
func start(t testing.TB, s *streets, name string, change func(*wire.HostConfig)) *process {
	t.Helper()
	return startAt(t, s, name+":1", name, change)
}

// startAt is like start with a chosen address. The network must use pipes.
func startAt(t testing.TB, s *streets, address, name string, change func(*wire.HostConfig)) *process {
	t.Helper()
	listener := s.listen(t, address)
	p := &process{address: address, log: &journal{}}
	if !s.pipes {
		p.address = listener.Addr().String()
	}
	config := wire.HostConfig{
		Cluster: "c1", Role: "test", Name: name, Address: p.address, Listener: listener, Token: token, Dial: s.dial,
		Log: slog.New(slog.NewTextHandler(p.log, nil)),
	}
	if change != nil {
		change(&config)
	}
	host, err := wire.NewHost(config)
	if err != nil {
		t.Fatal(err)
	}
	p.Host = host
	p.endpoint = host.Join(name)
	p.endpoint.Watch()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- host.Run(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("process %s ended: %v", name, err)
		}
	})
	t.Cleanup(p.stop)
	return p
}

func seeds(addresses ...string) func(*wire.HostConfig) {
	return func(c *wire.HostConfig) { c.Seeds = addresses }
}

// mail receives messages one at a time.
type mail struct {
	t       testing.TB
	from    *wire.Endpoint
	waiting []wire.Received
}

func (m *mail) next() wire.Received {
	m.t.Helper()
	for len(m.waiting) == 0 {
		select {
		case <-m.from.Ready():
		case <-m.t.Context().Done():
			m.t.Fatal("nothing comes")
		}
		var err error
		if m.waiting, err = m.from.Receive(); err != nil {
			m.t.Fatal(err)
		}
	}
	r := m.waiting[0]
	m.waiting = m.waiting[1:]
	return r
}

func (m *mail) here(name string) {
	m.t.Helper()
	if r := m.next(); r.From != name || !is[*wire.Here](r.Message) {
		m.t.Fatalf("%s sent %#v instead of being here", r.From, r.Message)
	}
}

// gone waits until an endpoint is lost, and returns the cause.
func (m *mail) gone(name string) string {
	m.t.Helper()
	r := m.next()
	if g, ok := r.Message.(*wire.Gone); ok && r.From == name {
		return g.Cause
	}
	m.t.Fatalf("%s sent %#v instead of being gone", r.From, r.Message)
	return ""
}

func is[T any](m wire.Message) bool { _, ok := m.(T); return ok }

func numbered(n int) *wire.Trigger { return &wire.Trigger{Trigger: uint64(n)} }

func (m *mail) number(from string) int {
	m.t.Helper()
	r := m.next()
	if n, ok := r.Message.(*wire.Trigger); ok && r.From == from {
		return int(n.Trigger)
	}
	m.t.Fatalf("%s sent %#v instead of a number", r.From, r.Message)
	return 0
}
