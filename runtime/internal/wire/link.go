package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// pingEvery is the keepalive interval. Each ping costs two packets.
	pingEvery = time.Second
	// silentPings is how many ping intervals may pass without a byte read, or without a completed
	// write. It matches the heartbeat timeout. Counting intervals keeps a pause of this machine
	// from being a failure. Any byte counts, since a pong can queue behind a large, slow message.
	silentPings = 5
	// maxQueuedBytes limits the send queue to two of the largest messages. Frames use credits
	// instead. The protocol bounds control traffic, so a peer this far behind will not recover.
	maxQueuedBytes = 2 * maxControlBytes
	// callBytes is the queue size above which calls and replies are refused, and clients must
	// retry. It fits the largest reply, and leaves room for the protocol's own messages.
	callBytes = maxControlBytes / 2
	// maxChannels limits a peer's open channels per connection: 1,000 jobs with 8 tasks per side.
	maxChannels = 1 << 16
	// byeTimeout is how long a graceful shutdown waits for the peer to read the remaining data.
	byeTimeout = time.Second
)

var (
	errSilent  = errors.New("heartbeat timeout: the peer is stopped or unreachable")
	errDeaf    = errors.New("write timeout: the peer is not reading")
	errBacklog = errors.New("send queue is full: the peer reads too slowly")
	errEnded   = errors.New("the peer closed the connection")
	errClosed  = errors.New("this process is shutting down")
)

// link is a connection to another process, after its handshake.
type link struct {
	worker bool // the peer may act only as a TaskManager
	host   *Host
	peer   Peer
	began  time.Time
	dialed bool          // by this side
	raw    net.Conn      // beneath TLS, so that Close does not wait for the peer
	conn   net.Conn      // used for reads and writes
	done   chan struct{} // closed after the last delivery and the Gone notifications

	wake   chan struct{}    // capacity 1: queue and active signal it
	queue  *Inbox[packet]   // for the writer: everything but frames
	active *Inbox[*outlet]  // for the writer: channels that have frames
	queued atomic.Int64     // bytes in queue
	failed chan error       // capacity 1: the first error ends the connection
	heard  atomic.Bool      // bytes arrived since the last ping
	pulse  chan struct{}    // capacity 1: signaled by every pong
	in     map[uint32]inlet // owned by the reader: channels by the peer's ID for them
	out    packetWriter     // owned by the writer
	outID  uint32           // owned by the writer: the last channel ID assigned
	next   *packetReader
}

func newLink(h *Host, s *session, raw net.Conn) *link {
	out, in := s.sequences()
	wake := make(chan struct{}, 1)
	l := &link{
		host: h, began: time.Now(), peer: s.hello.Peer, dialed: s.dialed, worker: !s.mayManage(), raw: raw, conn: s.conn, done: make(chan struct{}), wake: wake,
		queue: NewInbox[packet](wake), active: NewInbox[*outlet](wake), failed: make(chan error, 1), pulse: make(chan struct{}, 1),
		in: map[uint32]inlet{}, out: packetWriter{conn: s.conn, sequence: out},
	}
	l.next = newPacketReader(l, in)
	return l
}

// Read reads from the connection, and records that the peer is alive.
func (l *link) Read(b []byte) (int, error) {
	n, err := l.conn.Read(b)
	if n > 0 {
		l.heard.Store(true)
	}
	return n, err
}

// run transfers packets until the connection ends, and then removes the link.
func (l *link) run(ctx context.Context) {
	l.host.log.Info("process connected", "peer", l.peer.Name, "peer_role", l.peer.Role, "address", l.conn.RemoteAddr())
	ended := make(chan error, 2)
	writing, stop := context.WithCancel(ctx)
	defer stop()
	go func() { ended <- l.read() }()
	go func() { ended <- l.write(writing) }()
	err := l.watch(ended)
	stop()
	if errors.Is(err, errClosed) {
		// Let the peer close first, or it may lose the data that it has not read.
		_ = l.raw.SetReadDeadline(time.Now().Add(byeTimeout)) // about to be closed anyway
		<-ended
		_ = l.raw.Close() // nothing left to report
	} else {
		_ = l.raw.Close() // err is the error to report
		<-ended
	}
	select {
	case err = <-l.failed:
	default: // end was not called
	}
	l.queue.Close()
	l.host.part(l, fmt.Errorf("connection with process %s: %w", l.peer.Name, err))
	if errors.Is(err, errClosed) || errors.Is(err, errReplaced) {
		l.host.log.Info("process disconnected", "peer", l.peer.Name, "err", err)
	} else {
		l.host.log.Warn("process lost", "peer", l.peer.Name, "err", err)
	}
	close(l.done)
}

// watch pings the peer and enforces the timeouts until the reader or writer ends.
func (l *link) watch(ended <-chan error) error {
	ticker := time.NewTicker(pingEvery)
	defer ticker.Stop()
	for silent, deaf := 0, 0; ; {
		select {
		case err := <-ended:
			return err
		case <-ticker.C:
		}
		if silent++; l.heard.Swap(false) {
			silent = 0
		}
		if deaf++; l.out.taken.Swap(false) {
			deaf = 0
		}
		switch {
		case silent >= silentPings:
			l.end(errSilent)
		case deaf >= silentPings:
			l.end(errDeaf)
		default:
			l.offer(l.ping()) // unnecessary if the queue is full
		}
	}
}

// end breaks the connection. Any goroutine may call it; the first error counts.
func (l *link) end(err error) {
	select {
	case l.failed <- err:
	default: // an earlier error is recorded
	}
	_ = l.raw.Close() // ends reads and writes
}

// put queues a packet other than a frame.
func (l *link) put(p packet) {
	size := int64(len(p.payload) + packetHeader)
	if len(p.payload) > p.kind.limit() {
		l.end(fmt.Errorf("control message of %d bytes: up to %d can be sent", len(p.payload), p.kind.limit()))
		return
	}
	if l.queued.Add(size) > maxQueuedBytes {
		l.end(errBacklog)
		return
	}
	l.queue.Put(p)
}

// offer is put for an optional packet. It returns false if that is too large or exceeds callBytes.
func (l *link) offer(p packet) bool {
	size := int64(len(p.payload) + packetHeader)
	if len(p.payload) > p.kind.limit() || l.queued.Load()+size > callBytes {
		return false
	}
	l.queued.Add(size)
	l.queue.Put(p)
	return true
}

// alive pings the peer, and reports whether it responds within probeTimeout.
func (l *link) alive(ctx context.Context) bool {
	select {
	case <-l.pulse:
	default: // no stale pong to discard
	}
	l.put(l.ping())
	timer := time.NewTimer(probeTimeout)
	defer timer.Stop()
	select {
	case <-l.pulse:
		return true
	case <-l.done:
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}

func (l *link) read() error {
	for {
		p, err := l.next.next()
		if err == io.EOF {
			return errEnded
		}
		if err == nil {
			err = l.take(&p)
		}
		if err != nil {
			return err
		}
	}
}

func (l *link) take(p *packet) error {
	switch p.kind {
	case packetControl:
		return l.takeControl(p.payload)
	case packetOpen:
		return l.open(p)
	case packetData:
		return l.deliver(p)
	case packetClose:
		delete(l.in, p.channel)
	case packetPing:
		l.put(packet{kind: packetPong, payload: p.payload})
	case packetPong:
		if len(p.payload) != pingBytes {
			return fmt.Errorf("%w: ping response of %d bytes", errPacket, len(p.payload))
		}
		l.ponged(p.payload)
		select {
		case l.pulse <- struct{}{}:
		default: // already signaled
		}
	case packetBye:
		return fmt.Errorf("%w: %s", errEnded, printable(p.payload))
	}
	return nil
}

func (l *link) takeControl(b []byte) error {
	from, to, message, err := parseControl(b)
	if err != nil {
		return err
	}
	if !slices.Contains(l.peer.Endpoints, from) {
		return fmt.Errorf("%w: message from %q, which is not an endpoint of that process", errPacket, from)
	}
	if l.worker && betweenManagers(message) {
		return fmt.Errorf("%w: %T requires the certificate of a JobManager", errPacket, message)
	}
	l.host.mu.Lock()
	target := l.host.endpoints[to]
	l.host.mu.Unlock()
	if target == nil {
		l.host.stale.Add(1)
		return nil
	}
	target.inbox.Put(Delivery{From: from, Message: message})
	return nil
}

// write sends queued messages first, and then frames from the channels in round-robin order.
func (l *link) write(ctx context.Context) error {
	var turns turns
	for {
		more, err := l.share(&turns)
		if err != nil {
			return err
		}
		wake := l.wake
		if more {
			wake = closedChannel // do not block
		} else if err := l.out.flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return l.farewell(&turns)
		case <-wake:
		}
	}
}

var closedChannel = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// farewell flushes queued data and sends packetBye.
func (l *link) farewell(turns *turns) error {
	last := time.Now().Add(byeTimeout)
	if err := l.conn.SetWriteDeadline(last); err != nil {
		return errClosed // the peer is gone or not reading
	}
	for more := true; more && time.Now().Before(last); {
		var err error
		if more, err = l.share(turns); err != nil {
			return errClosed // as above
		}
	}
	if l.out.add(&packet{kind: packetBye, payload: []byte("process " + l.host.config.Name + " is shutting down")}) == nil {
		_ = l.out.flush() // best effort
	}
	return errClosed
}
