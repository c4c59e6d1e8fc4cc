package wire_test

import (
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// sleeper is a connection that can be frozen. Its operations then block until it is closed.
type sleeper struct {
	net.Conn
	deaf, mute chan struct{} // closed to block reads and writes, respectively
	once       sync.Once
	closed     chan struct{}
}

func (c *sleeper) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	select {
	case <-c.deaf:
		<-c.closed
		return 0, net.ErrClosed
	default:
		return n, err
	}
}

func (c *sleeper) Write(b []byte) (int, error) {
	select {
	case <-c.mute:
		<-c.closed
		return 0, net.ErrClosed
	default:
		return c.Conn.Write(b)
	}
}

func (c *sleeper) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func TestAPeerThatStopsIsLostInTime(t *testing.T) {
	for name, c := range map[string]struct {
		deaf, mute bool
		cause      string
	}{
		"it is stopped":    {true, true, "heartbeat timeout"},
		"it says no more":  {false, true, "heartbeat timeout"},
		"it reads no more": {true, false, "process b"},
		"it is idle":       {false, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var slept *sleeper
				s := &streets{pipes: true, wrap: func(conn net.Conn) net.Conn {
					slept = &sleeper{Conn: conn, deaf: make(chan struct{}), mute: make(chan struct{}), closed: make(chan struct{})}
					return slept
				}}
				a := start(t, s, "a", nil)
				b := start(t, s, "b", seeds(a.address))
				to := &mail{t: t, from: a.endpoint}
				to.here("b")
				synctest.Wait()
				stopAndWatch(t, a, b, to, slept, c.deaf, c.mute, c.cause)
			})
		})
	}
}

func stopAndWatch(t *testing.T, a, b *process, to *mail, slept *sleeper, deaf, mute bool, cause string) {
	t.Helper()
	began := time.Now()
	if deaf {
		close(slept.deaf)
	}
	if mute {
		close(slept.mute)
	}
	if !deaf && !mute {
		<-time.After(time.Hour) // fake time
		if strings.Contains(a.log.String(), "process lost") {
			t.Error("a peer that answers was lost")
		}
	} else {
		if got := to.gone("b"); !strings.Contains(got, cause) {
			t.Errorf("lost because %s", got)
		}
		if took := time.Since(began); took < 4*time.Second || took > 8*time.Second {
			t.Errorf("lost after %v", took)
		}
	}
	_ = slept.Close() // the frozen process resumes and sees the disconnect
	b.stop()
	a.stop()
}

// clogged is a connection that can be slowed to one byte per second.
type clogged struct {
	net.Conn
	is atomic.Bool
}

func (c *clogged) Write(b []byte) (int, error) {
	if !c.is.Load() {
		return c.Conn.Write(b)
	}
	for n := range b {
		if _, err := c.Conn.Write(b[n : n+1]); err != nil {
			return n, err
		}
		<-time.After(time.Second) // fake time
	}
	return len(b), nil
}

func TestAPeerThatHardlyReadsIsLostInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var way *clogged
		s := &streets{pipes: true, wrap: func(c net.Conn) net.Conn { way = &clogged{Conn: c}; return way }}
		a := start(t, s, "a", nil)
		b := start(t, s, "b", seeds(a.address))
		from := &mail{t: t, from: b.endpoint}
		from.here("a")
		synctest.Wait()
		way.is.Store(true)
		began := time.Now()
		if cause := from.gone("a"); !strings.Contains(cause, "write timeout: the peer is not reading") {
			t.Error(cause)
		}
		if took := time.Since(began); took < 4*time.Second || took > 8*time.Second {
			t.Errorf("lost after %v", took)
		}
		b.stop()
		a.stop()
	})
}

// slow is a connection that delays every write.
type slow struct{ net.Conn }

func (c slow) Write(b []byte) (int, error) {
	<-time.After(20 * time.Millisecond) // fake time
	return c.Conn.Write(b)
}

func TestALargeMessageOverASlowNetworkArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true, wrap: func(c net.Conn) net.Conn { return slow{c} }}
		a := start(t, s, "a", nil)
		b := start(t, s, "b", seeds(a.address))
		to, from := &mail{t: t, from: a.endpoint}, &mail{t: t, from: b.endpoint}
		to.here("b")
		from.here("a")
		began := time.Now()
		b.endpoint.Send("a", &wire.Fold{Inline: map[string][]byte{"f": make([]byte, 64<<20)}})
		if r := to.next(); !is[*wire.Fold](r.Message) {
			t.Errorf("%#v arrived", r.Message)
		}
		if took := time.Since(began); took < 8*time.Second {
			t.Errorf("it took %v, less than a peer may be silent", took)
		}
		b.stop()
		a.stop()
	})
}
