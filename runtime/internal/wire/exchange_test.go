package wire_test

import (
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

var attempt = wire.Attempt{Job: "0011223344556677", Attempt: 3}

// worker is a minimal task: it sends within its credit, and returns credit.
type worker struct {
	t      testing.TB
	id     int
	inbox  *wire.Inbox[[]byte]
	out    map[int]*wire.Inbox[[]byte]
	credit map[int]int
	frames [][]byte
}

// join links the tasks that places assigns to one process.
func join(t testing.TB, p *process, a wire.Attempt, places []wire.Place) (*wire.Exchange, []*worker) {
	t.Helper()
	x, err := p.Exchange(a, p.endpoint.Name(), places)
	if err != nil {
		t.Fatal(err)
	}
	var workers []*worker
	for id, place := range places {
		if place.Endpoint == p.endpoint.Name() {
			workers = append(workers, &worker{t: t, id: id, inbox: wire.NewInbox[[]byte](nil), out: map[int]*wire.Inbox[[]byte]{}, credit: map[int]int{}})
		}
	}
	for _, w := range workers {
		for to := range places {
			var own *wire.Inbox[[]byte]
			for _, other := range workers {
				if other.id == to {
					own = other.inbox
				}
			}
			w.out[to], w.credit[to] = x.Link(w.id, to, own), wire.Window
		}
	}
	return x, workers
}

// frame returns a numbered data frame of the given size.
func (w *worker) frame(to, number, size int) []byte {
	b := wire.AppendFrame(make([]byte, 0, max(size, 33<<10)), wire.FrameData, uint16(w.id), uint16(to), attempt.Attempt)
	b = binary.LittleEndian.AppendUint32(b, uint32(number))
	return b[:size]
}

// receive waits for frames, and applies and removes the credit frames.
func (w *worker) receive() []wire.Frame {
	w.t.Helper()
	select {
	case <-w.inbox.Ready():
	case <-w.t.Context().Done():
		w.t.Fatal("no frame comes")
	}
	var data []wire.Frame
	w.frames = w.inbox.Take(w.frames)
	for _, b := range w.frames {
		f, err := wire.ParseFrame(b)
		if err != nil {
			w.t.Fatal(err)
		}
		if f.Kind == wire.FrameCredit {
			w.credit[int(f.From)] += f.Credit()
			continue
		}
		data = append(data, f)
	}
	return data
}

// send sends numbered frames as credit allows.
func (w *worker) send(to, count, size int) {
	w.t.Helper()
	for n := range count {
		for w.credit[to] <= 0 {
			w.receive()
		}
		f := w.frame(to, n, size)
		w.credit[to] -= len(f)
		w.out[to].Put(f)
	}
}

// drain receives one task's numbered frames, and returns credit.
func (w *worker) drain(from, count int) {
	w.t.Helper()
	owed := 0
	for next := 0; next < count; {
		for _, f := range w.receive() {
			if n := int(binary.LittleEndian.Uint32(f.Payload)); int(f.From) != from || n != next {
				w.t.Errorf("frame %d of task %d arrived instead of %d", n, f.From, next)
				return
			}
			next++
			if owed += wire.FrameHeader + len(f.Payload); owed >= wire.Window/4 {
				w.out[from].Put(wire.AppendCredit(nil, uint16(w.id), uint16(from), attempt.Attempt, owed))
				owed = 0
			}
		}
	}
}

// twoHosts are processes a and b whose tasks are placed by name; they connect when a task sends.
func twoHosts(t testing.TB, s *streets, tasks ...string) (a, b *process, places []wire.Place) {
	t.Helper()
	a, b = start(t, s, "a", nil), start(t, s, "b", nil)
	address := map[string]string{"a": a.address, "b": b.address}
	for _, name := range tasks {
		places = append(places, wire.Place{Endpoint: name, Address: address[name]})
	}
	return a, b, places
}

func TestChannelsKeepOrderWithinTheirCredit(t *testing.T) {
	const count, size = 2000, 8 << 10 // 16 windows
	a, b, places := twoHosts(t, &streets{}, "a", "b")
	_, as := join(t, a, attempt, places)
	_, bs := join(t, b, attempt, places)
	done := make(chan struct{})
	go func() {
		defer close(done)
		bs[0].drain(0, count)
		bs[0].send(0, count, size) // the other way
	}()
	as[0].send(1, count, size)
	as[0].drain(1, count)
	<-done
}

func TestASlowTaskHoldsNobodyElseBack(t *testing.T) {
	const size = 32 << 10
	a, b, places := twoHosts(t, &streets{}, "a", "a", "b", "b")
	_, as := join(t, a, attempt, places)
	_, bs := join(t, b, attempt, places)
	slow, quick := as[0], as[1]
	for n := 0; slow.credit[2] > 0; n++ { // task 2 reads nothing, so its window fills
		f := slow.frame(2, n, size)
		slow.credit[2] -= len(f)
		slow.out[2].Put(f)
	}
	done := make(chan struct{})
	go func() { defer close(done); bs[1].drain(1, 500) }()
	quick.send(3, 500, size) // more than the buffers hold
	<-done
	to := &mail{t: t, from: b.endpoint}
	to.here("a")
	a.endpoint.Send("b", numbered(1))
	if got := to.number("a"); got != 1 {
		t.Errorf("%d arrived", got)
	}
	if held := bs[0].receive(); len(held) != wire.Window/size {
		t.Errorf("the slow task has %d frames waiting", len(held))
	}
}

// metered is a connection that counts its bytes in both directions.
type metered struct {
	net.Conn
	bytes *atomic.Int64
}

func (c metered) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c metered) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}

func TestChannelsThatAreIdleCostNoByte(t *testing.T) {
	const keepAlive = 4 * (28 + 8) // per second: a ping and a pong each way
	for _, tasks := range []int{1, 16} {
		synctest.Test(t, func(t *testing.T) {
			var bytes atomic.Int64
			s := &streets{pipes: true, wrap: func(c net.Conn) net.Conn { return metered{c, &bytes} }}
			a, b, places := twoHosts(t, s, slices.Repeat([]string{"a", "b"}, tasks)...)
			_, as := join(t, a, attempt, places)
			_, bs := join(t, b, attempt, places)
			for i := range as {
				for _, w := range [][2]*worker{{as[i], bs[0]}, {bs[i], as[0]}} { // the other channels stay unused
					w[0].send(w[1].id, 1, 100)
					w[1].receive()
				}
			}
			<-time.After(time.Second / 2) // fake time; between two pings
			bytes.Store(0)
			<-time.After(time.Minute)
			if got := bytes.Load(); got != 60*keepAlive {
				t.Errorf("%d channels: %d bytes in a minute, want %d", 2*tasks*tasks, got, 60*keepAlive)
			}
			a.stop()
			b.stop()
		})
	}
}

func TestAPeerThatOverdrawsItsCreditIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, places := twoHosts(t, &streets{pipes: true}, "a", "b")
		_, as := join(t, a, attempt, places)
		bx, _ := join(t, b, attempt, places)
		for n := range 40 {
			as[0].out[1].Put(as[0].frame(1, n, 32<<10))
		}
		if err := <-bx.Broken(); !strings.Contains(err.Error(), "task 0 exceeded its credit for task 1") {
			t.Error(err)
		}
		a.stop()
		b.stop()
	})
}

func TestAFrameOfAnotherChannelEndsTheConnection(t *testing.T) {
	for name, f := range map[string][]byte{
		"of another task":    wire.AppendFrame(nil, wire.FrameData, 7, 1, attempt.Attempt),
		"of another attempt": wire.AppendFrame(nil, wire.FrameData, 0, 1, attempt.Attempt+1),
		"that is none":       []byte("x"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, places := twoHosts(t, &streets{pipes: true}, "a", "b")
				_, as := join(t, a, attempt, places)
				bx, _ := join(t, b, attempt, places)
				as[0].out[1].Put(f)
				if err := <-bx.Broken(); !strings.Contains(err.Error(), wire.ErrFrame.Error()) {
					t.Error(err)
				}
				a.stop()
				b.stop()
			})
		})
	}
}

func TestAChannelEndsWithItsConnectionAndTheNextAttemptHasItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &streets{pipes: true}
		a, b, places := twoHosts(t, s, "a", "b")
		ax, as := join(t, a, attempt, places)
		bx, bs := join(t, b, attempt, places)
		as[0].out[1].Put(as[0].frame(1, 0, 100))
		bs[0].receive()
		to := &mail{t: t, from: b.endpoint}
		to.here("a")
		s.cut(false)
		if <-ax.Broken() == nil || <-bx.Broken() == nil {
			t.Error("no cause")
		}
		to.gone("a")
		to.here("a")
		synctest.Wait()                          // the dialer has received its welcome
		as[0].out[1].Put(as[0].frame(1, 1, 100)) // after a gap
		a.endpoint.Send("b", numbered(1))
		to.number("a")
		synctest.Wait()
		if left := bs[0].inbox.Take(nil); len(left) > 0 {
			t.Errorf("%d frames arrived on the next connection", len(left))
		}
		ax.Close()
		bx.Close()
		next := wire.Attempt{Job: attempt.Job, Attempt: attempt.Attempt + 1}
		_, as = join(t, a, next, places)
		_, bs = join(t, b, next, places)
		as[0].out[1].Put(wire.AppendBarrier(nil, 0, 1, next.Attempt, wire.Barrier{Trigger: 9}))
		if got := bs[0].receive(); len(got) != 1 || got[0].Barrier().Trigger != 9 {
			t.Errorf("%+v arrived", got)
		}
		a.stop()
		b.stop()
	})
}

func TestAnExchangeWithMoreChannelsThanAConnectionHasIsRefused(t *testing.T) {
	a := start(t, &streets{}, "a", nil)
	places := slices.Concat(slices.Repeat([]wire.Place{{Endpoint: "a"}}, 256), slices.Repeat([]wire.Place{{Endpoint: "b"}}, 256))
	x, err := a.Exchange(attempt, "a", places)
	if err != nil {
		t.Fatal(err)
	}
	x.Close()
	if _, err := a.Exchange(attempt, "a", append(places, wire.Place{Endpoint: "b"})); err == nil || !strings.Contains(err.Error(), "256 tasks in a and 257 in b") {
		t.Errorf("got %v", err)
	}
}

func TestAnExchangeThatIsClosedSendsWhatItWasGiven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, places := twoHosts(t, &streets{pipes: true}, "a", "b")
		ax, as := join(t, a, attempt, places)
		bx, bs := join(t, b, attempt, places)
		as[0].out[1].Put(as[0].frame(1, 0, 100))
		bs[0].receive()
		for n := range 10 {
			as[0].out[1].Put(as[0].frame(1, n, 32<<10))
		}
		ax.Close()
		as[0].out[1].Put(as[0].frame(1, 99, 100)) // may be dropped, but must break nothing
		synctest.Wait()
		if got := bs[0].receive(); len(got) < 10 {
			t.Errorf("%d frames arrived", len(got))
		}
		bx.Close()
		bs[0].out[0].Put(bs[0].frame(0, 0, 100)) // the attempt has ended at the receiver
		synctest.Wait()
		if len(ax.Broken())+len(bx.Broken()) > 0 {
			t.Error("an exchange is broken")
		}
		a.stop()
		b.stop()
	})
}

func TestFramesOfAnAttemptThatIsNotHereAreDroppedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, places := twoHosts(t, &streets{pipes: true}, "a", "b")
		_, as := join(t, a, attempt, places)
		for n := range 3 {
			as[0].out[1].Put(as[0].frame(1, n, 100))
		}
		synctest.Wait()
		(&mail{t: t, from: b.endpoint}).here("a")
		synctest.Wait()
		if b.Stale() != 3 {
			t.Errorf("%d frames were stale", b.Stale())
		}
		a.stop()
		b.stop()
	})
}

func TestAnExchangeWithAPlaceThatCannotBeReachedIsBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := start(t, &streets{pipes: true}, "a", nil)
		var open []*wire.Exchange
		for n, name := range []string{"b", "c"} { // a process may return under a new name while an attempt ends
			next := wire.Attempt{Job: attempt.Job, Attempt: attempt.Attempt + uint64(n)}
			x, as := join(t, a, next, []wire.Place{{Endpoint: "a", Address: a.address}, {Endpoint: name, Address: "b:1"}})
			open = append(open, x)
			as[0].out[1].Put(as[0].frame(1, 0, 100))
			began := time.Now()
			select {
			case err := <-x.Broken():
				if !strings.Contains(err.Error(), name+" at b:1 cannot be reached: connection refused") {
					t.Error(err)
				}
			case <-time.After(time.Minute): // fake time
			}
			if took := time.Since(began); took < 5*time.Second || took > 12*time.Second {
				t.Errorf("%s: it took %v", name, took)
			}
		}
		for _, x := range open {
			x.Close()
		}
		a.stop()
	})
}
