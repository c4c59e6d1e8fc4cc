package kafkaio

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kafkatest"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// link is a network to a virtual cluster. It counts its connections, and can be cut.
type link struct {
	next kconn.Dial

	mu    sync.Mutex
	conns map[*linkConn]bool
	fault kconn.Dial // replaces next while the link is cut
}

type linkConn struct {
	net.Conn
	link *link
}

func newLink(next kconn.Dial) *link { return &link{next: next, conns: map[*linkConn]bool{}} }

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	fault := l.fault
	l.mu.Unlock()
	if fault != nil {
		return fault(ctx, network, address)
	}
	conn, err := l.next(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &linkConn{conn, l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = true
	return c, nil
}

func (c *linkConn) Close() error {
	c.link.mu.Lock()
	delete(c.link.conns, c)
	c.link.mu.Unlock()
	return c.Conn.Close()
}

// cut breaks all connections, and lets fault handle new ones. nil repairs the link.
func (l *link) cut(fault kconn.Dial) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fault = fault
	for c := range l.conns {
		_ = c.Conn.Close()
	}
}

func (l *link) open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns)
}

func refuseDial(context.Context, string, string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

func freezeDial(context.Context, string, string) (net.Conn, error) {
	conn, _ := net.Pipe()
	return conn, nil
}

func hangUpDial(context.Context, string, string) (net.Conn, error) {
	conn, peer := net.Pipe()
	return conn, peer.Close()
}

// newWatchRig returns a cluster with the topics week-1 and week-2, and a function that starts to
// watch one of them at an offset.
func newWatchRig(t *testing.T) (*ingressRig, *link, func(topic string, offset int64) chan error) {
	f := newFreezer(t)
	noError(t, errors.Join(f.CreateTopic("week-1", 1, nil), f.CreateTopic("week-2", 1, nil)))
	l := newLink(f.dial)
	o, err := NewOffsetWatcher(WatchConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: l.dial}, nil, slog.New(slog.DiscardHandler))
	noError(t, err)
	runInBackground(t, func(ctx context.Context) error { o.Run(ctx); return nil })
	return &ingressRig{Cluster: f.Cluster, t: t, dial: f.dial}, l, func(topic string, offset int64) chan error {
		result := make(chan error, 1)
		go func() {
			result <- o.Await(t.Context(), &functions.Ingress{Topics: []functions.IngressTopic{{Topic: topic}}},
				[]router.Position{{Partition: router.Partition{Topic: topic}, Offset: offset}})
		}()
		return result
	}
}

func TestOutageWakesNoJob(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]kconn.Dial{"stopped": refuseDial, "frozen": freezeDial, "behind a proxy": hangUpDial} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, l, await := newWatchRig(t)
				before := await("week-1", 0)
				time.Sleep(time.Second)
				l.cut(fault)
				during, empty := await("week-1", 0), await("week-2", 0)
				r.write("week-1", "a")
				time.Sleep(time.Minute)
				if n := len(before) + len(during) + len(empty); n > 0 {
					t.Fatalf("%d watches ended during the outage", n)
				}
				l.cut(nil)
				noError(t, errors.Join(<-before, <-during))
				time.Sleep(time.Minute)
				if len(empty) > 0 {
					t.Errorf("the watch of an empty topic ended: %v", <-empty)
				}
			})
		})
	}
}

func TestMisconfigurationEndsAWatch(t *testing.T) {
	t.Parallel()
	failDial := func(m Misfit, cause error) func(*ingressRig, *link) {
		return func(_ *ingressRig, l *link) {
			l.cut(func(context.Context, string, string) (net.Conn, error) {
				return nil, &ConnectionError{Misfit: m, Err: cause}
			})
		}
	}
	expired := errors.New("expired")
	for name, c := range map[string]struct {
		cause func(*ingressRig, *link)
		want  error
	}{
		"deleted topic": {func(r *ingressRig, _ *link) { noError(r.t, r.DeleteTopic("week-1")) }, router.ErrUnknownTopic},
		"password":      {failDial(WrongPassword, kerr.SaslAuthenticationFailed), kerr.SaslAuthenticationFailed},
		"certificate":   {failDial(NotValid, expired), expired},
		"ACL": {func(r *ingressRig, _ *link) {
			r.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		}, router.ErrAuth},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, l, await := newWatchRig(t)
				result := await("week-1", 0)
				time.Sleep(time.Second)
				c.cause(r, l)
				time.Sleep(time.Minute)
				if len(result) == 0 {
					t.Fatal("the watch continues")
				}
				if err := <-result; !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestWatchesOfOnePartitionEndSeparately(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, _, await := newWatchRig(t)
		r.write("week-1", "a", "b")
		behind, caughtUp := await("week-1", 1), await("week-1", 2)
		noError(t, <-behind)
		noError(t, <-await("week-2", 7)) // after the end of the log
		requests := r.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Observe: true, Count: -1})
		time.Sleep(time.Minute)
		if len(caughtUp) > 0 || requests.Hits() > 30 {
			t.Fatalf("without a record, %d watches ended and %d fetches were sent", len(caughtUp), requests.Hits())
		}
		r.write("week-1", "c")
		time.Sleep(20 * time.Millisecond) // virtual; a few network delays
		if len(caughtUp) == 0 {
			t.Error("the record did not end the pending fetch")
		}
	})
}

func TestWatchReportsAnOutageAndItsEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLink(newFreezer(t).dial)
		o, err := NewOffsetWatcher(WatchConfig{Cluster: functions.Cluster{Address: kafkatest.Address}, Dial: l.dial}, nil, slog.New(slog.DiscardHandler))
		noError(t, err)
		runInBackground(t, func(ctx context.Context) error { o.Run(ctx); return nil })
		var outage atomic.Bool
		runInBackground(t, func(ctx context.Context) error {
			ctx = router.WithWatchReport(ctx, func(cause error) { outage.Store(cause != nil) })
			return o.Await(ctx, &functions.Ingress{Topics: []functions.IngressTopic{{Topic: "t"}}}, nil)
		})
		for _, fault := range []kconn.Dial{nil, refuseDial, nil} {
			l.cut(fault)
			time.Sleep(2 * outageAfter)
			if got, want := outage.Load(), fault != nil; got != want {
				t.Errorf("outage is %v, want %v", got, want)
			}
		}
	})
}
