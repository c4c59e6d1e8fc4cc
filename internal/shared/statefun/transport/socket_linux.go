package transport

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// rawBytes limits a raw system call, because the Go scheduler cannot preempt it.
const rawBytes = 16 << 10

// rawSocket does small reads and writes, which never block, without notifying the Go scheduler.
// Otherwise the scheduler mistakes many of them for blocked calls, and keeps moving its work to
// other threads (make bench-peers PEERFLAGS=-remote).
type rawSocket struct {
	net.Conn
	raw syscall.RawConn
}

// withRawCalls wraps conn if it is a socket.
func withRawCalls(conn net.Conn) net.Conn {
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			return &rawSocket{conn, raw}
		}
	}
	return conn
}

func (s *rawSocket) Read(b []byte) (int, error) {
	if len(b) == 0 || len(b) > rawBytes {
		return s.Conn.Read(b)
	}
	t := transfer{trap: syscall.SYS_READ, buffer: b}
	switch err := s.raw.Read(t.try); {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, os.NewSyscallError("read", t.errno)
	case t.n == 0:
		return 0, io.EOF
	}
	return int(t.n), nil
}

func (s *rawSocket) Write(b []byte) (int, error) {
	if len(b) == 0 || len(b) > rawBytes {
		return s.Conn.Write(b)
	}
	t := transfer{trap: syscall.SYS_WRITE, buffer: b}
	switch err := s.raw.Write(t.try); {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, os.NewSyscallError("write", t.errno)
	case int(t.n) == len(b):
		return len(b), nil
	}
	rest, err := s.Conn.Write(b[t.n:])
	return int(t.n) + rest, err
}

// transfer is one read or write, and its result.
type transfer struct {
	trap   uintptr
	buffer []byte
	n      uintptr
	errno  syscall.Errno
}

// try reports whether the socket was ready.
func (t *transfer) try(fd uintptr) bool {
	for {
		t.n, _, t.errno = syscall.RawSyscall(t.trap, fd, uintptr(unsafe.Pointer(&t.buffer[0])), uintptr(len(t.buffer)))
		if t.errno != syscall.EINTR {
			return t.errno != syscall.EAGAIN
		}
	}
}
