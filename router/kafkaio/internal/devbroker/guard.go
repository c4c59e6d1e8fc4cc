package devbroker

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// maxFrameBytes limits a request, because kfake allocates whatever size a frame claims. Weir's
	// own produce requests are at most half of it.
	maxFrameBytes = 2 * kconn.MaxRequestBytes
	// maxGuarded limits the connections, generously for a development machine.
	maxGuarded = 1024
	// frameHead is the length of the size, API key and API version fields.
	frameHead = 8
	// smallestFrame is the length of the API key, version and correlation ID.
	smallestFrame = 8
)

// errFrame ends a connection whose request would crash the embedded broker.
var errFrame = errors.New("frame is not a kafka request")

// guard is the embedded broker's listener. It closes a connection before the broker sees an
// oversized frame or an unknown API, either of which would crash the whole process.
type guard struct {
	net.Listener
	log *slog.Logger

	mu   sync.Mutex // guards open
	open map[*guarded]struct{}
}

func newGuard(l net.Listener, log *slog.Logger) *guard {
	return &guard{Listener: l, log: log, open: map[*guarded]struct{}{}}
}

func (g *guard) Accept() (net.Conn, error) {
	for {
		c, err := g.Listener.Accept()
		if err != nil {
			return nil, err
		}
		conn := &guarded{Conn: c, in: bufio.NewReader(c), g: g}
		g.mu.Lock()
		full := len(g.open) >= maxGuarded
		if !full {
			g.open[conn] = struct{}{}
		}
		g.mu.Unlock()
		if !full {
			return conn, nil
		}
		g.log.Warn("embedded kafka has too many connections; closed one", "limit", maxGuarded)
		_ = c.Close() // nothing was sent on it
	}
}

func (g *guard) closeAll() {
	g.mu.Lock()
	open := g.open
	g.open = map[*guarded]struct{}{}
	g.mu.Unlock()
	for c := range open {
		_ = c.Conn.Close() // shutting down
	}
}

// guarded is one connection. Reads come from one goroutine at a time.
type guarded struct {
	net.Conn
	in   *bufio.Reader
	g    *guard
	head []byte // of the current frame, not yet returned
	left int    // bytes of the frame after head
}

// Read returns only bytes of frames with a valid head.
func (c *guarded) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if len(c.head) == 0 && c.left == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	if len(c.head) > 0 {
		n := copy(p, c.head)
		c.head = c.head[n:]
		return n, nil
	}
	n, err := c.in.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}

// next reads and validates the head of a frame.
func (c *guarded) next() error {
	head := make([]byte, frameHead)
	if _, err := io.ReadFull(c.in, head); err != nil {
		return err
	}
	size, err := checkFrame(head)
	if err != nil {
		c.g.log.Warn("embedded kafka closed a connection after an invalid request", "client", c.RemoteAddr().String(), "err", err)
		return err
	}
	c.head, c.left = head, size-(frameHead-4)
	return nil
}

// checkFrame returns a frame's declared size, or errFrame if the broker cannot handle it.
func checkFrame(head []byte) (int, error) {
	be := binary.BigEndian
	size, key, version := be.Uint32(head), int16(be.Uint16(head[4:])), int16(be.Uint16(head[6:]))
	if size < smallestFrame || size > maxFrameBytes || version < 0 {
		return 0, errFrame
	}
	req := kmsg.RequestForKey(key)
	// A newer client negotiates with a newer ApiVersions request, which the broker handles.
	if req == nil || version > req.MaxVersion() && key != kmsg.ApiVersions.Int16() {
		return 0, errFrame
	}
	return int(size), nil
}

func (c *guarded) Close() error {
	c.g.mu.Lock()
	delete(c.g.open, c)
	c.g.mu.Unlock()
	return c.Conn.Close()
}
