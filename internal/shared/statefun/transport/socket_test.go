package transport

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// socketPair returns the ends of a connection whose buffers are smaller than a write.
func socketPair(t *testing.T) (a, b net.Conn) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	open := func(fd int) net.Conn {
		file := os.NewFile(uintptr(fd), "socket")
		conn, err := net.FileConn(file)
		if err := errors.Join(err, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF, 2048), file.Close()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return withRawCalls(conn)
	}
	return open(fds[0]), open(fds[1])
}

func TestSocketCompletesPartialWrites(t *testing.T) {
	want := make([]byte, 1<<20)
	rand.Read(want)
	for _, size := range []int{1000, 16_000, len(want)} {
		from, to := socketPair(t)
		var writer errgroup.Group
		writer.Go(func() error {
			defer from.Close()
			for chunk := range slices.Chunk(want, size) {
				if n, err := from.Write(chunk); err != nil || n != len(chunk) {
					return errors.Join(err, io.ErrShortWrite)
				}
			}
			return nil
		})
		got, err := io.ReadAll(to)
		to.Close()
		if err := errors.Join(err, writer.Wait()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("writes of %d bytes: read %d of %d bytes, %v", size, len(got), len(want), err)
		}
	}
}

func TestSocketErrors(t *testing.T) {
	conn, peer := socketPair(t)
	check := func(transfer func([]byte) (int, error), want error) {
		t.Helper()
		if n, err := transfer(make([]byte, 1)); n != 0 || !errors.Is(err, want) {
			t.Errorf("got %d, %v; want %v", n, err, want)
		}
	}
	conn.SetDeadline(time.Now().Add(time.Millisecond))
	check(conn.Read, os.ErrDeadlineExceeded)
	check(conn.Write, os.ErrDeadlineExceeded)
	conn.SetDeadline(time.Time{})
	peer.Close()
	check(conn.Read, io.EOF)
	check(conn.Write, syscall.EPIPE)
	conn.Close()
	check(conn.Read, net.ErrClosed)
}
