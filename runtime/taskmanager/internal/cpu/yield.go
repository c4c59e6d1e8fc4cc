package cpu

import (
	"os"
	"runtime"
	"runtime/metrics"
	"syscall"
	"time"
)

const (
	// yieldAfter is how long a task that takes no turns works between two yields.
	yieldAfter = time.Millisecond
	// yieldBy limits how far that is extended. It is twice Go's time slice.
	yieldBy = 20 * time.Millisecond
	// sparedYields is the most yields in a row that are skipped. A processor that is in a system
	// call counts as idle, but does not poll.
	sparedYields = 4
)

// yielder lets the rest of the process run concurrently with a task that always has work. If no
// processor is idle, Go preempts goroutines and polls sockets only every 10 ms (decision 059).
//
// runtime.Gosched is not enough, because the task stays runnable. So the task waits for a pipe that
// it has just written to, which makes Go poll all sockets.
type yielder struct {
	from, to *os.File // nil until the first yield
	polled   syscall.RawConn
	next     time.Time         // of a yield
	waited   time.Duration     // length of the last yield
	handed   bool              // handOver has run since the last yield
	spared   int               // yields that were skipped in a row
	counts   [3]metrics.Sample // scratch for crowded
}

// resume schedules the next yield.
func (y *yielder) resume(work time.Duration) { y.next, y.handed = time.Now().Add(work), false }

// due returns the shorter of the last two waits, for which the task may then work. Next to goroutines
// that never wait, it would otherwise get 1 ms in 20. A single long wait is usually the kernel's
// doing, and must not delay others again.
func (y *yielder) due(waited time.Duration) time.Duration {
	before := y.waited
	y.waited = waited
	return min(before, waited)
}

// handOver runs the goroutines that the task has just woken, at most once between two yields. Go
// queues them on the task's processor, where they would wait for the next yield. The task keeps the
// rest of its time, within the given limits.
func (y *yielder) handOver(least, most time.Duration) {
	if y.handed || !y.crowded() {
		return
	}
	began := time.Now()
	runtime.Gosched()
	y.resume(min(max(max(y.next.Sub(began), 0)+y.due(time.Since(began)), least), most))
	y.handed = true
}

// pause yields if others may be waiting, and schedules the next yield within the given limits.
func (y *yielder) pause(crowded bool, least, most time.Duration) {
	began := time.Now()
	y.spared++
	if crowded || y.spared > sparedYields {
		y.spared = 0
		y.yield()
	}
	y.resume(min(max(y.due(time.Since(began)), least), most))
}

// crowded reports whether Go has no idle processor. An idle one polls the sockets itself, and a
// yield would wake it needlessly.
func (y *yielder) crowded() bool {
	running, runnable, processors := &y.counts[0], &y.counts[1], &y.counts[2]
	running.Name, runnable.Name, processors.Name = "/sched/goroutines/running:goroutines", "/sched/goroutines/runnable:goroutines", "/sched/gomaxprocs:threads"
	metrics.Read(y.counts[:])
	return running.Value.Uint64()+runnable.Value.Uint64() >= processors.Value.Uint64()
}

func (y *yielder) yield() {
	if y.open() {
		var b [1]byte
		written := false
		err := y.polled.Read(func(fd uintptr) (done bool) {
			if !written {
				written = true
				_, err := y.to.Write(b[:])
				return err != nil
			}
			_, err := syscall.Read(int(fd), b[:])
			return err != syscall.EAGAIN
		})
		if err != nil { // Go cannot poll this pipe, so it would fill up; sockets are only polled later
			y.close()
		}
	}
	runtime.Gosched() // to the goroutines whose sockets are ready
}

// open creates the pipe, unless the process has no file descriptors left.
func (y *yielder) open() bool {
	if y.polled != nil {
		return true
	}
	var err error
	if y.from, y.to, err = os.Pipe(); err == nil {
		y.polled, err = y.from.SyscallConn()
	}
	return err == nil
}

// close releases the pipe until the next yield.
func (y *yielder) close() {
	if y.from != nil {
		_, _ = y.from.Close(), y.to.Close() // its contents do not matter
	}
	*y = yielder{}
}
