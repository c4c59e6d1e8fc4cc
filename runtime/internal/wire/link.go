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
	// pingEvery is how often a connection is tried out; it costs two packets.
	pingEvery = time.Second
	// silentPings is how many pings in a row may pass without a byte from the peer, or without a write that it takes: as long as the
	// ResourceManager waits for a TaskManager. They are counted, and not the time, so that a pause of the machine is not a failure.
	// Answers alone would not do: they wait behind a large message, which a slow network carries for longer.
	silentPings = 5
	// maxQueuedBytes bounds what waits to be written besides frames, which have credits: the largest message, and as much
	// again. Control traffic is bounded by the protocol, so a peer that is so far behind will not come back.
	maxQueuedBytes = 2 * maxControlBytes
	// callBytes is how much may wait when a call or its answer comes: an answer of the largest size, and room for what the
	// protocol itself says. Who calls is told to come back.
	callBytes = maxControlBytes / 2
	// maxChannels bounds the channels that a peer has open on a connection: 1,000 jobs of 8 tasks on either side.
	maxChannels = 1 << 16
	// byeTimeout is how long an orderly end waits for a peer to take what is left.
	byeTimeout = time.Second
)

var (
	errSilent  = errors.New("heartbeat timeout: the peer is stopped or unreachable")
	errDeaf    = errors.New("write timeout: the peer is not reading")
	errBacklog = errors.New("send queue is full: the peer reads too slowly")
	errEnded   = errors.New("the peer closed the connection")
	errClosed  = errors.New("this process is shutting down")
)

// link is one connection with another process, from the end of its handshake on.
type link struct {
	worker bool // the peer may act only as a TaskManager
	host   *Host
	peer   Peer
	began  time.Time
	dialed bool          // by this side
	raw    net.Conn      // below TLS, which can be closed without waiting for the other side
	conn   net.Conn      // what is read and written
	done   chan struct{} // closed when nothing of this connection is delivered any more, and everybody knows

	wake   chan struct{}    // capacity 1: queue and active signal it
	queue  *Inbox[packet]   // for the writer: everything but frames
	active *Inbox[*outlet]  // for the writer: channels that have frames
	queued atomic.Int64     // bytes in queue
	failed chan error       // capacity 1: the first error ends the connection
	heard  atomic.Bool      // something came since the last ping
	pulse  chan struct{}    // capacity 1: signalled by every answer to a ping
	in     map[uint32]inlet // of the reader: channels by the number that the peer has given them
	out    packetWriter     // of the writer
	outID  uint32           // of the writer: the last number given to a channel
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

// Read reads from the connection, and takes notice that the peer is there.
func (l *link) Read(b []byte) (int, error) {
	n, err := l.conn.Read(b)
	if n > 0 {
		l.heard.Store(true)
	}
	return n, err
}

// run moves packets until the connection ends, and takes the link out.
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
		// What the peer has not read is lost when this side closes before it does.
		_ = l.raw.SetReadDeadline(time.Now().Add(byeTimeout)) // of a connection that is closed next
		<-ended
		_ = l.raw.Close() // the same
	} else {
		_ = l.raw.Close() // the error says what matters
		<-ended
	}
	select {
	case err = <-l.failed:
	default: // nobody else has ended it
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

// watch tries the connection out until its reader or its writer has ended.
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
			l.offer(l.ping()) // behind so much else it is not needed
		}
	}
}

// end breaks the connection. Any goroutine may call it; the first error counts.
func (l *link) end(err error) {
	select {
	case l.failed <- err:
	default: // an earlier error ends it already
	}
	_ = l.raw.Close() // ends reads and writes
}

// put queues a packet that is no frame.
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

// offer is put of a packet that need not be sent: not when it is too large, nor behind callBytes of others.
func (l *link) offer(p packet) bool {
	size := int64(len(p.payload) + packetHeader)
	if len(p.payload) > p.kind.limit() || l.queued.Load()+size > callBytes {
		return false
	}
	l.queued.Add(size)
	l.queue.Put(p)
	return true
}

// alive asks the peer for a sign of life.
func (l *link) alive(ctx context.Context) bool {
	select {
	case <-l.pulse:
	default: // there is no old one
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

// read delivers what comes.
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
		default: // nobody has taken the last one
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

// write sends what waits: messages first, then a share of every channel that has frames in turn.
func (l *link) write(ctx context.Context) error {
	var turns turns
	for {
		more, err := l.share(&turns)
		if err != nil {
			return err
		}
		wake := l.wake
		if more {
			wake = closedChannel // there is no waiting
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

// closedChannel is always ready.
var closedChannel = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// farewell sends what waits, and that nothing follows.
func (l *link) farewell(turns *turns) error {
	last := time.Now().Add(byeTimeout)
	if err := l.conn.SetWriteDeadline(last); err != nil {
		return errClosed // the peer has gone before, or takes no more
	}
	for more := true; more && time.Now().Before(last); {
		var err error
		if more, err = l.share(turns); err != nil {
			return errClosed // the same
		}
	}
	if l.out.add(&packet{kind: packetBye, payload: []byte("process " + l.host.config.Name + " is shutting down")}) == nil {
		_ = l.out.flush() // the same
	}
	return errClosed
}
