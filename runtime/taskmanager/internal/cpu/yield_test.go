package cpu

import (
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

func TestWhoWaitsForASocketRunsWhenATaskYields(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var heard atomic.Int64
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for _, err := socket.Read(make([]byte, 1)); err == nil; _, err = socket.Read(make([]byte, 1)) {
			heard.Add(1)
		}
	}()
	defer func() { _ = socket.Close(); <-ended }()
	var y yielder
	defer y.close()
	const datagrams = 100
	yields := 0
	for sent := range int64(datagrams) {
		if _, err := socket.WriteTo([]byte{1}, socket.LocalAddr()); err != nil {
			t.Fatal(err)
		}
		for ; heard.Load() <= sent; yields++ {
			y.yield()
		}
		if sent == datagrams/2 {
			y.close() // as at rest
		}
	}
	if yields > 100*datagrams { // until Go looks by itself there is time for ten thousand and more
		t.Errorf("%d datagrams were heard within %d yields", datagrams, yields)
	}
}

func TestWhoIsAnsweredRunsBeforeTheTaskGoesOn(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const answers = 100
	told, heard := make(chan struct{}), make(chan struct{}, 1)
	defer close(told)
	go func() {
		for range told {
			heard <- struct{}{}
		}
	}()
	var y yielder
	atOnce := 0
	for range answers {
		y.resume(0)
		told <- struct{}{}
		y.handOver(yieldAfter, yieldBy)
		atOnce += len(heard)
		<-heard
		next := y.next
		if y.handOver(yieldAfter, yieldBy); y.next != next {
			t.Fatal("the task hands over twice between two yields")
		}
	}
	if atOnce < answers/2 { // now and then Go prefers who has just yielded
		t.Errorf("%d of %d answers were heard at once", atOnce, answers)
	}
}

func TestATaskYieldsSeldomWhereAProcessorIsIdle(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for processors, want := range map[int]int{1: 1, 256: sparedYields + 1} {
		runtime.GOMAXPROCS(processors)
		var y yielder
		times := 0
		for ; y.from == nil && times <= want; times++ {
			y.pause(y.crowded(), yieldAfter, yieldBy)
		}
		if y.close(); times != want {
			t.Errorf("alone on %d processors: a yield when it was time for %d, want %d", processors, times, want)
		}
	}
}

func TestATaskGetsTimeBackOnlyFromThoseWhoAlwaysTakeIt(t *testing.T) {
	var y yielder
	for i, step := range []struct{ waited, due time.Duration }{{10, 0}, {1, 1}, {12, 1}, {15, 12}, {11, 11}} {
		if due := y.due(step.waited); due != step.due {
			t.Errorf("wait %d, of %d: it gets %d back, want %d", i, step.waited, due, step.due)
		}
	}
}
