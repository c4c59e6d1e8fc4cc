package wire_test

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// A synctest bubble ends only after all its goroutines, so this detects any that a Host leaks.
func TestAHostThatEndsLeavesNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true}
		a, b, places := twoHosts(t, s, "a", "b")
		c := start(t, s, "c", seeds("a:1", "nobody:1"))
		_, as := join(t, a, attempt, places)
		_, bs := join(t, b, attempt, places)
		as[0].out[1].Put(as[0].frame(1, 0, 100))
		bs[0].receive()
		(&mail{t: t, from: c.endpoint}).here("a")
		stranger, err := s.dial(t.Context(), "a:1") // sends nothing
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		began := time.Now()
		a.stop()
		b.stop()
		c.stop()
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it took %v", took)
		}
		if _, err := stranger.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("a stranger's connection is left: %v", err)
		}
	})
}

// held is a connection whose writes can be blocked.
type held struct {
	net.Conn
	hold chan struct{} // capacity 1: writes block while it is full
}

func (c *held) Write(b []byte) (int, error) {
	c.hold <- struct{}{}
	defer func() { <-c.hold }()
	return c.Conn.Write(b)
}

func TestWhatWasSentBeforeAProcessEndsArrives(t *testing.T) {
	for range 10 { // select decides at random whether the writer sees messages or the shutdown first
		synctest.Test(t, sentBeforeTheEnd)
	}
}

func sentBeforeTheEnd(t *testing.T) {
	var conn *held
	s := &streets{pipes: true, wrap: func(c net.Conn) net.Conn { conn = &held{c, make(chan struct{}, 1)}; return conn }}
	a := start(t, s, "a", nil)
	b := start(t, s, "b", seeds(a.address))
	to, from := &mail{t: t, from: a.endpoint}, &mail{t: t, from: b.endpoint}
	to.here("b")
	from.here("a")
	conn.hold <- struct{}{}
	for n := range 100 {
		b.endpoint.Send("a", numbered(n))
	}
	go b.stop()
	synctest.Wait()
	<-conn.hold
	for n := range 100 {
		if got := to.number("b"); got != n {
			t.Fatalf("%d arrived instead of %d", got, n)
		}
	}
	if cause := to.gone("b"); !strings.Contains(cause, "process b is shutting down") {
		t.Error(cause)
	}
}

// late is a dialed connection that delays the response to its second write, the proof.
type late struct {
	net.Conn
	writes int
	let    chan struct{}
}

func (c *late) Write(b []byte) (int, error) {
	c.writes++
	return c.Conn.Write(b)
}

func (c *late) Read(b []byte) (int, error) {
	if c.writes == 2 {
		<-c.let
	}
	return c.Conn.Read(b)
}

func TestWhatWasSentArrivesWhenAProcessEndsBeforeItsWelcomeWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		let := make(chan struct{})
		s := &streets{pipes: true, wrap: func(c net.Conn) net.Conn { return &late{Conn: c, let: let} }}
		a := start(t, s, "a", nil)
		b := start(t, s, "b", seeds(a.address))
		(&mail{t: t, from: a.endpoint}).here("b")
		a.endpoint.Send("b", numbered(1))
		go a.stop()
		synctest.Wait()
		close(let)
		synctest.Wait()
		got, err := b.endpoint.Receive()
		if err != nil || len(got) != 3 || !is[*wire.Here](got[0].Message) || !is[*wire.Trigger](got[1].Message) || !is[*wire.Gone](got[2].Message) {
			t.Errorf("%v arrived, error %v", got, err)
		}
		b.stop()
	})
}

func TestAMessageThatIsTooLargeEndsTheConnection(t *testing.T) {
	s := &streets{}
	a := start(t, s, "a", nil)
	b := start(t, s, "b", seeds(a.address))
	to, from := &mail{t: t, from: a.endpoint}, &mail{t: t, from: b.endpoint}
	to.here("b")
	from.here("a")
	b.endpoint.Send("a", &wire.Fold{Inline: map[string][]byte{"f": make([]byte, 72<<20)}})
	if cause := from.gone("a"); !strings.Contains(cause, "control message of") {
		t.Error(cause)
	}
	to.gone("b")
	to.here("b") // the next connection succeeds
}

func TestAHostThatCannotListenSaysWhere(t *testing.T) {
	s := &streets{}
	l := s.listen(t, "a:1")
	h, err := wire.NewHost(wire.HostConfig{Cluster: "c", Role: "r", Name: "n", Token: token, Listener: l, Log: discard()})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := h.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "listen for processes at "+l.Addr().String()) {
		t.Error(err)
	}
}

// gated is a dialed connection whose second write, the proof, waits for the other's.
type gated struct {
	net.Conn
	writes int
	gate   *sync.WaitGroup
}

func (c *gated) Write(b []byte) (int, error) {
	if c.writes++; c.writes == 2 {
		c.gate.Done()
		c.gate.Wait()
	}
	return c.Conn.Write(b)
}

// Mutual seeds dial simultaneously. One connection survives, and no third is made.
func TestTwoThatDialEachOtherHaveOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate sync.WaitGroup
		gate.Add(2)
		s := &streets{pipes: true, wrap: func(conn net.Conn) net.Conn { return &gated{Conn: conn, gate: &gate} }}
		a := start(t, s, "a", seeds("b:1"))
		b := start(t, s, "b", seeds("a:1"))
		<-time.After(time.Minute) // fake time, for the connections to settle
		for of, e := range map[string]*wire.Endpoint{"b": a.endpoint, "a": b.endpoint} {
			received, err := e.Receive()
			if err != nil || len(received) == 0 || !is[*wire.Here](received[len(received)-1].Message) {
				t.Errorf("of %s came %v, error %v", of, received, err)
			}
		}
		a.endpoint.Send("b", numbered(1))
		b.endpoint.Send("a", numbered(2))
		if (&mail{t: t, from: b.endpoint}).number("a") != 1 || (&mail{t: t, from: a.endpoint}).number("b") != 2 {
			t.Error("wrong messages")
		}
		s.mu.Lock()
		if len(s.conns) != 2 {
			t.Errorf("%d connections were made", len(s.conns))
		}
		s.mu.Unlock()
		b.stop()
		a.stop()
	})
}

// An attempt may end during a dial, and the next attempt may dial the same process.
func TestADialThatNobodyWantsAnyMoreBreaksNoOtherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gates [2]sync.WaitGroup // for a connection and the test
		dials := 0
		s := &streets{pipes: true, wrap: func(conn net.Conn) net.Conn {
			if dials++; dials > len(gates) {
				return conn
			}
			gate := &gates[dials-1]
			gate.Add(2)
			return &gated{Conn: conn, gate: gate}
		}}
		a, b, places := twoHosts(t, s, "a", "b")
		x, _ := join(t, a, attempt, places)
		synctest.Wait()
		x.Close()
		next := wire.Attempt{Job: attempt.Job, Attempt: attempt.Attempt + 1}
		x, as := join(t, a, next, places)
		_, bs := join(t, b, next, places)
		synctest.Wait()
		gates[0].Done()
		as[0].out[1].Put(wire.AppendBarrier(nil, 0, 1, next.Attempt, wire.Barrier{Trigger: 9}))
		bs[0].receive()
		gates[1].Done()
		synctest.Wait()
		select {
		case err := <-x.Broken():
			t.Error(err)
		default: // expected
		}
		a.stop()
		b.stop()
	})
}

// The fake clock stands still while the queue fills, so the connection does not time out.
func TestCallsThatFillTheWayAreRefusedAndTheConnectionHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conn *held
		s := &streets{pipes: true, wrap: func(c net.Conn) net.Conn { conn = &held{c, make(chan struct{}, 1)}; return conn }}
		a := start(t, s, "a", nil)
		if a.endpoint.TrySend("b", &wire.Call{}) {
			t.Error("a call was sent to nobody")
		}
		b := start(t, s, "b", seeds(a.address))
		to, from := &mail{t: t, from: a.endpoint}, &mail{t: t, from: b.endpoint}
		to.here("b")
		from.here("a")
		conn.hold <- struct{}{}
		call := &wire.Call{Parts: map[string][]byte{"body": make([]byte, 1<<20)}}
		sent := 0
		for sent < 200 && b.endpoint.TrySend("a", call) {
			sent++
		}
		if b.endpoint.TrySend("a", &wire.Call{Parts: map[string][]byte{"body": make([]byte, 73<<20)}}) {
			t.Error("a call was sent that is larger than any message")
		}
		b.endpoint.Send("a", numbered(7)) // protocol messages still fit
		<-conn.hold
		if sent == 0 || sent == 200 {
			t.Errorf("%d calls of 1 MiB were taken", sent)
		}
		for range sent {
			if r := to.next(); !is[*wire.Call](r.Message) {
				t.Fatalf("%#v arrived", r.Message)
			}
		}
		if got := to.number("b"); got != 7 {
			t.Errorf("%d arrived", got)
		}
		b.stop()
		a.stop()
	})
}
