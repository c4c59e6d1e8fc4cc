package network_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// calling has this program call an address in place of its tests, and send its argument.
const calling = "WEIR_CALL"

// patience ends a test that would hang; nothing that passes waits for it.
const patience = 20 * time.Second

func TestMain(m *testing.M) {
	if os.Getenv(calling) == "" {
		os.Exit(m.Run())
	}
	conn, err := net.Dial("tcp", os.Getenv(calling))
	if err != nil {
		panic(err)
	}
	fmt.Fprint(conn, os.Args[1])
	_ = os.Stdout.Close()   // the test goes on
	_, _ = io.ReadAll(conn) // however it ends
}

// served is a proxy with a server on one of its hosts.
type served struct {
	*network.Proxy
	server, near, far *network.Host
	listener          *net.TCPListener
	front             string
}

func serve(t *testing.T) *served {
	free, err := loopback.Free(2)
	must(t, err)
	back, front := netip.MustParseAddrPort(free[0]), netip.MustParseAddrPort(free[1])
	s := &served{Proxy: network.NewProxy(back.Port(), front.Port()), front: front.String()}
	address := back.Addr()
	for _, h := range []**network.Host{&s.server, &s.near, &s.far} {
		*h, err = s.Host(address)
		must(t, err)
		t.Cleanup((*h).Close)
		address = address.Next()
	}
	s.listener, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(back))
	must(t, err)
	must(t, s.listener.SetDeadline(time.Now().Add(patience)))
	ended := make(chan error)
	go func() { ended <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		_ = s.listener.Close() // a test may have done so
		must(t, <-ended)
	})
	s.knockUntil(t, nil)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// knockUntil calls the front until a call has an outcome. One that is taken is waited out, so that the proxy has seen it.
func (s *served) knockUntil(t *testing.T, want error) {
	t.Helper()
	for until := time.Now().Add(patience); time.Now().Before(until); runtime.Gosched() {
		conn, err := net.Dial("tcp", s.front)
		if err == nil {
			if want != nil {
				_, _ = io.ReadAll(conn) // however it ends
			}
			must(t, conn.Close())
		}
		if errors.Is(err, want) {
			return
		}
	}
	t.Fatalf("no call ended with %v", want)
}

// call starts a process, and returns when it has sent one letter to the front.
func (s *served) call(t *testing.T, begin func(*exec.Cmd) error, letter string) {
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", letter)
	cmd.Env = append(os.Environ(), calling+"="+s.front)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, begin(cmd))
	t.Cleanup(func() { _ = cmd.Wait() }) // it tells that the process was killed
	_, err = io.ReadAll(out)
	must(t, err)
}

// hears fails the test unless that is the next letter to come. Knocks bring none.
func (s *served) hears(t *testing.T, want string) {
	t.Helper()
	for letter := make([]byte, 1); ; {
		conn, err := s.listener.Accept()
		must(t, err)
		size, _ := conn.Read(letter) // a knock ends at once
		must(t, conn.Close())
		if size == 0 {
			continue
		}
		if string(letter) != want {
			t.Fatalf("%q came; want %q", letter, want)
		}
		return
	}
}

func TestAProxyCutsOffTheProcessOfOneHostAndNobodyElse(t *testing.T) {
	s := serve(t)
	way := network.Direction{From: s.far.Address, To: s.server.Address}
	s.Set(way, cut)
	s.call(t, s.far.Begin, "f")
	s.call(t, s.near.Begin, "n")
	s.hears(t, "n")
	outside, err := net.Dial("tcp", s.front)
	must(t, err)
	defer outside.Close()
	fmt.Fprint(outside, "o")
	s.hears(t, "o")
	s.Set(way, whole)
	s.hears(t, "f")
}

func TestAProxyPassesNothingOnOfAStranger(t *testing.T) {
	s := serve(t)
	s.call(t, (*exec.Cmd).Start, "s")
	s.call(t, s.near.Begin, "n")
	s.hears(t, "n")
}

func TestAProxyRefusesCallsWhileItsProcessDoes(t *testing.T) {
	s := serve(t)
	must(t, s.listener.Close())
	s.knockUntil(t, syscall.ECONNREFUSED)
	again, err := net.Listen("tcp", s.listener.Addr().String())
	must(t, err)
	defer again.Close()
	s.knockUntil(t, nil)
}
