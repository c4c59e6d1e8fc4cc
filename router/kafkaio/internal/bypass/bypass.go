package bypass

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/internal/base/buffers"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// shownBytes is how much of a response franz-go sees: the 5-byte header, and room for tags.
	shownBytes = 64
	// ticketBytes is the size of the ticket that follows them.
	ticketBytes = 8
	// maxAnswerBytes is franz-go's own limit. Larger responses pass through for it to diagnose.
	maxAnswerBytes = 100 << 20
	// keptAnswerBytes is the smallest pooled size, so that small responses never pin large buffers.
	keptAnswerBytes = 64 << 10
)

var errTicket = errors.New("the connection closed before its fetch response was decoded")

// Pool holds the buffers for one client's fetch responses, which would otherwise be most of a job's
// garbage. A wrapped connection reads each response into a buffer and shows the client library only
// its header and a ticket, which Response redeems. Every fetch of that client must therefore be a
// Request. The zero value is ready to use.
type Pool struct {
	free sync.Pool // of *[]byte

	mu      sync.Mutex // guards the fields below; a leaf lock
	tickets uint64     // the last ticket issued; each connection has one
	kept    map[uint64]*[]byte
}

// Wrap returns a dialer whose connections read fetch responses into the pool.
func (b *Pool) Wrap(dial kconn.Dial) kconn.Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.tickets++; b.kept == nil {
			b.kept = map[uint64]*[]byte{}
		}
		return &bypassedConn{Conn: conn, bypass: b, ticket: b.tickets}, nil
	}
}

// Buffer returns a buffer of size bytes.
func (b *Pool) Buffer(size int) *[]byte {
	room := new([]byte)
	if size >= keptAnswerBytes {
		if free, ok := b.free.Get().(*[]byte); ok {
			room = free
		}
	}
	*room = slices.Grow((*room)[:0], size)[:size]
	return room
}

// Put recycles a buffer that is no longer referenced. It accepts nil.
func (b *Pool) Put(room *[]byte) {
	if room == nil {
		return
	}
	if buffers.Spoil(*room); len(*room) >= keptAnswerBytes {
		b.free.Put(room)
	}
}

// swap stores a response, or nil, under a ticket, and returns the previous one.
func (b *Pool) swap(ticket uint64, room *[]byte) *[]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := b.kept[ticket]
	if delete(b.kept, ticket); room != nil {
		b.kept[ticket] = room
	}
	return before
}

// bypassedConn recognizes fetch responses by correlation ID. It relies on franz-go writing each
// request in one call, and decoding each response before it reads the next.
type bypassedConn struct {
	net.Conn
	bypass *Pool
	ticket uint64

	mu      sync.Mutex // guards fetches; a leaf lock
	fetches []uint32   // correlation IDs of pending fetches

	// The reader owns the fields below.
	head   [4 + shownBytes + ticketBytes]byte
	unread []byte // of head
	left   int    // remaining bytes of a response that passes through
}

// Unwrap returns the underlying connection, so that kconn can tell whether it uses TLS.
func (c *bypassedConn) Unwrap() net.Conn { return c.Conn }

// Write records the IDs of fetches. The header is i32 length, i16 key, i16 version, i32 ID.
func (c *bypassedConn) Write(p []byte) (int, error) {
	if kconn.IsFetchRequest(p) {
		c.mu.Lock()
		c.fetches = append(c.fetches, binary.BigEndian.Uint32(p[8:]))
		c.mu.Unlock()
	}
	return c.Conn.Write(p)
}

// Read replaces each fetch response with a prefix and a ticket. It is unusable after an error.
func (c *bypassedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 && c.left == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	if len(c.unread) > 0 {
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}

// next starts reading a response: i32 length, i32 correlation ID.
func (c *bypassedConn) next() error {
	be := binary.BigEndian
	if _, err := io.ReadFull(c.Conn, c.head[:4]); err != nil {
		return err
	}
	size := int(be.Uint32(c.head[:]))
	if size < 4 || size > maxAnswerBytes {
		c.unread, c.left = c.head[:4], size
		return nil
	}
	if _, err := io.ReadFull(c.Conn, c.head[4:8]); err != nil {
		return err
	}
	if !c.awaited(be.Uint32(c.head[4:])) {
		c.unread, c.left = c.head[:8], size-4
		return nil
	}
	room := c.bypass.Buffer(size)
	if _, err := io.ReadFull(c.Conn, (*room)[copy(*room, c.head[4:8]):]); err != nil {
		return err
	}
	shown := (*room)[:min(size, shownBytes)]
	c.unread = be.AppendUint64(append(be.AppendUint32(c.head[:0], uint32(len(shown)+ticketBytes)), shown...), c.ticket)
	c.bypass.swap(c.ticket, room)
	return nil
}

// awaited reports whether a correlation ID belongs to a pending fetch, and removes it.
func (c *bypassedConn) awaited(id uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := slices.Index(c.fetches, id)
	if at >= 0 {
		c.fetches = slices.Delete(c.fetches, at, at+1)
	}
	return at >= 0
}

// Close closes the connection and drops any unclaimed response.
func (c *bypassedConn) Close() error {
	c.bypass.swap(c.ticket, nil)
	return c.Conn.Close()
}

// Request is a fetch whose response is a *Response.
type Request struct {
	kmsg.Request
	Pool *Pool
}

// ResponseKind implements kmsg.Request.
func (r Request) ResponseKind() kmsg.Response {
	return &Response{FetchResponse: r.Request.ResponseKind().(*kmsg.FetchResponse), bypass: r.Pool}
}

// Timeout implements kmsg.TimeoutRequest. franz-go allows unknown request types no broker wait.
func (Request) Timeout() int32 { return int32(kconn.FetchWait.Milliseconds()) }

// Response is a fetch response whose records refer to Buffer.
type Response struct {
	*kmsg.FetchResponse
	bypass *Pool
	Buffer *[]byte
}

// ReadFrom implements kmsg.Response. b is the prefix and ticket, less the header franz-go has read.
func (r *Response) ReadFrom(b []byte) error {
	left := len(b) - ticketBytes
	if left >= 0 {
		r.Buffer = r.bypass.swap(binary.BigEndian.Uint64(b[left:]), nil)
	}
	if r.Buffer == nil {
		return errTicket
	}
	return r.FetchResponse.ReadFrom((*r.Buffer)[min(len(*r.Buffer), shownBytes)-left:])
}
