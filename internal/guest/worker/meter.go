package worker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/base/membudget"
)

const (
	sampleEvery = 100 * time.Millisecond
	// maxStalled is the number of samples for which a worker may not run while the server waits.
	maxStalled = 50

	// startBytes is what a new worker needs, and baseBytes what it may have without a Grant.
	startBytes, baseBytes = 8 << 20, 128 << 20
	// spareBytes is for the stack, buffers and garbage of an instance, unless memory is low.
	spareBytes = 256 << 20

	// cpuBurst is the CPU time that a worker may use ahead of its entitlement.
	cpuBurst = 2 * time.Second
	// tripTime is the CPU time for one round trip that needs no payment.
	tripTime = 100 * time.Microsecond
)

// sampleEpoch aligns the samples of all workers, so that the server wakes once for them.
var sampleEpoch = time.Now()

// These are not the fault of a guest.
var (
	errCrowded = errors.New("the server is short of memory or file descriptors")
	errStalled = errors.New("it was suspended or blocked during a call")
)

// meter compares what a worker uses with what the server has asked of it.
type meter struct {
	charge                             *membudget.Child
	granted, charged, instances, lanes atomic.Int64

	waiting atomic.Int64  // lanes on which the server waits
	waited  atomic.Int64  // nanoseconds since the last sample
	unpaid  atomic.Int64  // nanoseconds of CPU time
	unasked time.Duration // CPU time outside of calls; only watch uses it
}

// Grant is memory that a worker is known to need. Negative values take a grant back.
type Grant struct {
	Bytes     int64
	Charged   int64 // the part of all Bytes that the caller has charged to the namespace
	Instances int64
}

// Grant changes the worker's memory limit. Take a grant back only after its memory is free.
func (p *Process) Grant(g Grant) {
	p.meter.granted.Add(g.Bytes)
	p.meter.charged.Add(g.Charged)
	p.meter.instances.Add(g.Instances)
	p.meter.charge.Expect(g.Charged)
}

// Pay reports that the namespace was charged for work that takes at most so much CPU time. It
// returns time that the worker has used beyond all payments, which the caller must charge too.
func (p *Process) Pay(cpu time.Duration) (debt time.Duration) {
	m := &p.meter
	unpaid, allowed := m.unpaid.Add(-int64(cpu)), int64(cpuBurst)*m.lanes.Load()
	if !p.Alive() {
		allowed = 0
	}
	if unpaid > allowed && m.unpaid.CompareAndSwap(unpaid, allowed) {
		return time.Duration(unpaid - allowed)
	}
	return 0
}

func (m *meter) beginWait() time.Time {
	m.waiting.Add(1)
	return time.Now()
}

func (m *meter) endWait(began time.Time) {
	m.waited.Add(int64(time.Since(began) + tripTime))
	m.unpaid.Add(-int64(tripTime))
	m.waiting.Add(-1)
}

// watch samples the worker until it ends, and kills it if it exceeds a limit.
func (p *Process) watch() {
	timer := time.NewTimer(sampleEvery)
	defer timer.Stop()
	last, before, stalled := time.Now(), time.Duration(0), 0
	for {
		select {
		case <-p.life.Done():
			return
		case <-timer.C:
		}
		timer.Reset(sampleEvery - time.Since(sampleEpoch)%sampleEvery)
		cpu, err := cpuTime(p.PID())
		if err == nil && cpu == before { // it cannot have grown either
			if p.meter.waiting.Load() > 0 {
				stalled++
			}
			if stalled == maxStalled {
				p.kill(errStalled)
			}
			continue
		}
		if err == nil {
			err = cmp.Or(p.meter.checkCPU(cpu-before, time.Since(last)), p.checkMemory())
		}
		switch {
		case err == nil:
		case errors.Is(p.process.Signal(syscall.Signal(0)), os.ErrProcessDone): // that is why it failed
		default:
			p.kill(err)
		}
		last, before, stalled = time.Now(), cpu, 0
	}
}

// checkCPU allows a worker two cores for each lane on which the server waits, of which one is for
// its garbage collector, and otherwise a twentieth of a core.
func (m *meter) checkCPU(used, elapsed time.Duration) error {
	waiting := time.Duration(m.waiting.Load())
	m.unasked = max(m.unasked+used-2*(time.Duration(m.waited.Swap(0))+waiting*elapsed)-elapsed/20, 0)
	if m.unasked > cpuBurst {
		return errors.New("it used CPU time outside of calls")
	}
	if unpaid := m.unpaid.Add(int64(used - elapsed/20)); unpaid < 0 {
		m.unpaid.Add(-unpaid) // payments cannot be saved up
	}
	return nil
}

// checkMemory charges the worker's memory to its namespace, and applies the limits.
func (p *Process) checkMemory() error {
	m := &p.meter
	granted, instances := m.granted.Load(), m.instances.Load()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		return fmt.Errorf("%w: %w", errCrowded, err)
	}
	if !strings.Contains(string(status), "\nRssAnon:") { // its first thread has exited, but others may run
		return errClosed
	}
	field := func(name string) int64 {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":")
		line, _, _ := strings.Cut(rest, "\n")
		n, _ := strconv.ParseInt(strings.Trim(line, " \tkB"), 10, 64) // a missing field is 0
		return n
	}
	lanes, resident := m.lanes.Load(), (field("RssAnon")+field("RssShmem")+field("VmPTE"))<<10
	m.charge.Measured(resident, m.charged.Load())
	// A grant may have begun or ended during the measurement. Garbage outlives its instance.
	needed := baseBytes + max(granted, m.granted.Load()) + 4*windowBytes*lanes
	limit := needed + spareBytes*max(instances, m.instances.Load(), lanes)
	switch {
	case resident+field("VmSwap")<<10 > limit:
		return fmt.Errorf("it used more than its %d MiB of memory", limit>>20)
	case field("Threads") > 32+2*lanes+4*int64(runtime.NumCPU()):
		return errors.New("it started too many threads")
	case resident > needed && p.config.Memory.Low():
		return errCrowded
	}
	return nil
}

// Admit returns an error of the memory budget if the worker cannot grow by so many bytes.
func (p *Process) Admit(bytes int64) error { return p.config.Memory.Admit(p.config.Namespace, bytes) }
