package kconn

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// errAborted is a timeout, so clients retry it and do not mistake it for a TLS or SASL mismatch.
var errAborted = fmt.Errorf("%w: %w", errEvicted, os.ErrDeadlineExceeded)

// timedConn is a broker connection that tracks how long it has been blocked. franz-go reads only
// while it expects a response, so a blocked read is an unanswered request.
type timedConn struct {
	net.Conn
	created    time.Time
	unregister func(*timedConn)

	aborted context.Context
	abort   context.CancelFunc // fails the dial or closes the connection; never blocks

	// The connection's age at which the blocked operation becomes overdue, or 0 if there is none.
	readDue, writeDue atomic.Int64
	fetching          atomic.Bool // the last request was a fetch, which a healthy broker may hold
}

func newTimedConn(unregister func(*timedConn)) *timedConn {
	c := &timedConn{created: time.Now(), unregister: unregister}
	c.aborted, c.abort = context.WithCancel(context.Background())
	return c
}

// open dials. That blocks too if the host is gone, or in a TLS handshake with a frozen broker.
func (c *timedConn) open(ctx context.Context, dial Dial, network, address string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.aborted, cancel)()
	c.begin(&c.writeDue, overdueAfter)
	conn, err := dial(ctx, network, address)
	if err = c.end(&c.writeDue, err); err != nil {
		c.unregister(c)
		return err
	}
	c.Conn = conn
	context.AfterFunc(c.aborted, func() { _ = c.Close() }) // Read and Write report the cause
	return nil
}

func (c *timedConn) Write(p []byte) (int, error) {
	c.fetching.Store(IsFetchRequest(p))
	c.begin(&c.writeDue, overdueAfter)
	n, err := c.Conn.Write(p)
	return n, c.end(&c.writeDue, err)
}

func (c *timedConn) Read(p []byte) (int, error) {
	limit := overdueAfter
	if c.fetching.Load() {
		limit += FetchWait
	}
	c.begin(&c.readDue, limit)
	n, err := c.Conn.Read(p)
	return n, c.end(&c.readDue, err)
}

func (c *timedConn) Close() error {
	c.unregister(c)
	return c.Conn.Close()
}

func (c *timedConn) begin(due *atomic.Int64, limit time.Duration) {
	due.Store(int64(time.Since(c.created) + limit))
}

func (c *timedConn) end(due *atomic.Int64, err error) error {
	due.Store(0)
	if err != nil && c.aborted.Err() != nil {
		return errAborted
	}
	return err
}

// untilOverdue returns the shortest time after which the connection can be overdue. It is 0 or
// negative if the connection is overdue now.
func (c *timedConn) untilOverdue() time.Duration {
	wait := overdueAfter
	for _, due := range []int64{c.readDue.Load(), c.writeDue.Load()} {
		if due != 0 {
			wait = min(wait, time.Duration(due)-time.Since(c.created))
		}
	}
	return wait
}

// IsFetchRequest inspects a request header: int32 length, int16 key, int16 version and int32
// correlation ID. franz-go writes each request in one call.
func IsFetchRequest(p []byte) bool {
	return len(p) >= 12 && int16(binary.BigEndian.Uint16(p[4:])) == kmsg.Fetch.Int16()
}
