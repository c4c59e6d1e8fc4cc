package loopback

import (
	"net"
	"sync"
)

// Memory is a listener whose connections stay in this process: while all wait for one, the clock of testing/synctest goes on.
type Memory struct {
	conns  chan net.Conn
	closed chan struct{}
	close  sync.Once
}

// Listen makes a listener. What it gives out belongs to the bubble in which it was made.
func Listen() *Memory {
	return &Memory{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Dial connects, once somebody accepts.
func (m *Memory) Dial() (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case m.conns <- theirs:
		return ours, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

// Accept implements net.Listener.
func (m *Memory) Accept() (net.Conn, error) {
	select {
	case conn := <-m.conns:
		return conn, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener; connections stay open.
func (m *Memory) Close() error {
	m.close.Do(func() { close(m.closed) })
	return nil
}

// Addr implements net.Listener.
func (m *Memory) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }
