package taskmanager

import (
	"os"
	"runtime"
	"runtime/metrics"
	"syscall"
	"time"
)

const (
	// yieldAfter is how long a task works on before others have a turn. A yield takes some microseconds, and each goroutine that a request, a barrier or a
	// heartbeat passes through may wait that long.
	yieldAfter = time.Millisecond
	// yieldBy is how long it does at most: twice what Go lets a goroutine run before others.
	yieldBy = 20 * time.Millisecond
	// sparedYields in a row are left out at most: a processor that is held by a call of the system, such as a sync, counts as idle and looks at nothing.
	sparedYields = 4
)

// yielder lets the rest of the process run beside a task that always has work. Go takes a processor from a goroutine after 10 ms, and looks at
// sockets only as seldom, unless one has nothing to run. With a busy task on each processor a read of state took 34 ms so, and takes 6 (decision 059).
//
// runtime.Gosched is not enough, as the task is then something to run. So it waits for a pipe that it has just written to: Go finds that by looking at all
// sockets. More processors for Go than the machine has would do as well, and cost a sixth of the throughput.
type yielder struct {
	from, to *os.File // nil until the first yield
	polled   syscall.RawConn
	next     time.Time         // of a yield
	waited   time.Duration     // for others, the last time
	handed   bool              // over, since the last one
	spared   int               // yields, in a row
	counts   [3]metrics.Sample // room for crowded
}

// resume notes that the task works again, and for how long at least.
func (y *yielder) resume(turn time.Duration) {
	y.next, y.handed = time.Now().Add(min(max(turn, yieldAfter), yieldBy)), false
}

// due is what the task gets back of the time that others had: beside goroutines that never wait, such as a compiler's, it would else have a millisecond in
// twenty. It takes two long waits in a row. One alone is the kernel's doing, or an outbox's, and whoever has waited through it is not to wait as long again (scenario reads).
func (y *yielder) due(waited time.Duration) time.Duration {
	before := y.waited
	y.waited = waited
	return min(before, waited)
}

// handOver lets those run whom the task has just answered, unless an idle processor takes them. Go queues them at the task's processor, where an answer would wait for the next yield: as long again
// as its question has (scenario reads). Once between two yields, and the task has its time back.
func (y *yielder) handOver() {
	if y.handed || !y.crowded() {
		return
	}
	began := time.Now()
	runtime.Gosched()
	y.resume(max(y.next.Sub(began), 0) + y.due(time.Since(began)))
	y.handed = true
}

// pace yields if it was time for that when a turn began, and others may be waiting.
func (y *yielder) pace(turn time.Time) {
	if turn.Before(y.next) {
		return
	}
	began := time.Now()
	if y.spared++; y.spared > sparedYields || y.crowded() {
		y.spared = 0
		y.yield()
	}
	y.resume(y.due(time.Since(began)))
}

// crowded says that Go has no processor to spare. One that is idle looks at sockets itself. It would also be woken for the task that
// yields, which scenario throughput pays for (decision 059).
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
		if err != nil { // Go cannot wait for this pipe, which would fill up. Sockets are looked at later, and nothing is lost.
			y.close()
		}
	}
	runtime.Gosched() // to those whose sockets were found
}

// open makes the pipe, unless the process has no files left.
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

// close gives the pipe up until the next yield.
func (y *yielder) close() {
	if y.from != nil {
		_, _ = y.from.Close(), y.to.Close() // nobody wants what is in it
	}
	*y = yielder{}
}
