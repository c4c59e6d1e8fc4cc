package httpio

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	// heartbeatAfter is the silence after which the end of a poll causes a heartbeat. Together with
	// router.WatchWait it stays well below the 60 s at which proxies close idle connections.
	heartbeatAfter = 10 * time.Second
	// stallTimeout disconnects a client that reads nothing.
	stallTimeout = time.Minute
	// partingTimeout replaces it after the stream has ended.
	partingTimeout = time.Second
	// sendBufferBytes limits the outdated events that the kernel queues for a slow client.
	sendBufferBytes = 64 << 10
	// preamble sets the delay with which EventSource reconnects.
	preamble = "retry: 1000\n\n"
)

// stream is the body of a response with subscriptions.
type stream struct{ subscriptions []*subscription }

func streamHeaders(set func(name, value string)) {
	set("Content-Type", eventStream)
	set("Cache-Control", "no-store, no-transform")
	set("X-Accel-Buffering", "no") // for nginx
	set("Connection", "close")
}

// connection is the part of net.Conn that a stream needs. Write must not buffer.
type connection interface {
	io.Writer
	SetWriteDeadline(time.Time) error
}

// eventWriter serializes the writes of a stream's subscriptions.
type eventWriter struct {
	conn   connection
	ended  <-chan struct{}
	cancel func() // ends the stream

	mu     sync.Mutex // guards the fields below, and writes to conn
	last   time.Time
	broken bool
}

func (w *eventWriter) write(b []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken { // more bytes would complete a truncated event
		return
	}
	w.last = time.Now()
	_ = w.conn.SetWriteDeadline(w.last.Add(stallTimeout)) // Write reports a closed connection
	select {
	case <-w.ended:
		w.hurry()
	default:
	}
	if _, err := w.conn.Write(b); err != nil {
		w.broken = true
		w.cancel()
	}
}

func (w *eventWriter) hurry() { _ = w.conn.SetWriteDeadline(time.Now().Add(partingTimeout)) }

func (w *eventWriter) heartbeat() {
	w.mu.Lock()
	due := time.Since(w.last) >= heartbeatAfter
	w.mu.Unlock()
	if due {
		w.write([]byte(":\n\n"))
	}
}

// run writes head and then events, until all subscriptions have ended, ctx ends or the listener stops.
func (s *stream) run(ctx context.Context, all *streams, conn connection, head []byte) {
	ctx, cancel := context.WithCancel(ctx)
	out := &eventWriter{conn: conn, ended: ctx.Done(), cancel: cancel}
	hurried := make(chan struct{})
	context.AfterFunc(ctx, func() { out.hurry(); close(hurried) })
	defer func() { cancel(); <-hurried }()
	defer all.track(s, cancel)()
	out.write(append(head, preamble...))
	follow := func(sub *subscription) {
		problem := sub.follow(ctx, out)
		sub.close(ctx)
		if problem == nil {
			problem = refuse(http.StatusServiceUnavailable, "shutting-down", "the server is closing the stream", "subscribe again")
		}
		out.write(problemEvent("end", problem).encode(sub.index))
	}
	var others sync.WaitGroup
	for _, sub := range s.subscriptions[1:] {
		others.Go(func() { follow(sub) })
	}
	follow(s.subscriptions[0])
	others.Wait()
}

// flusher is a connection on net/http.
type flusher struct {
	*http.ResponseController
	w io.Writer
}

func (f flusher) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err != nil {
		return n, err
	}
	return n, f.Flush()
}

// EndStreams ends all subscriptions, and any that open later. Call it when the server shuts down,
// which otherwise waits for them.
func (h *Handler) EndStreams() { h.gate.streams.end() }

// detach takes a connection from fasthttp and runs a stream on it. That frees fasthttp's buffers,
// which are larger than everything else that an idle subscription needs.
func (s *Server) detach(ctx context.Context, request *fasthttp.RequestCtx, body *stream) {
	conn, released := request.Conn(), make(chan struct{})
	head := []byte("HTTP/1.1 200 OK\r\n")
	for name, value := range request.Response.Header.All() {
		head = append(head, string(name)+": "+string(value)+"\r\n"...)
	}
	request.HijackSetNoResponse(true)
	request.Hijack(func(net.Conn) { close(released) })
	s.detached.Go(func() {
		select {
		case <-released:
		case <-time.After(2 * writeTimeout): // fasthttp has closed the connection instead
		}
		ctx, cancel := context.WithCancel(ctx)
		s.detached.Go(func() {
			defer cancel()
			_, _ = conn.Read(make([]byte, 1)) // a client sends nothing more, so this returns when it leaves
		})
		defer conn.Close()
		prepareSocket(conn)
		body.run(ctx, s.gate.streams, conn, append(head, "\r\n"...))
	})
}

// prepareSocket limits the send buffer, and stops counting the connection for its address. Otherwise
// the subscriptions behind one proxy could keep its requests out.
func prepareSocket(conn net.Conn) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if c, ok := conn.(*counted); ok {
		c.leave()
		conn = c.Conn
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetWriteBuffer(sendBufferBytes) // the default only makes a slow client lag further
	}
}
