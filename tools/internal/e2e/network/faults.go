package network

import (
	"net/netip"
	"sync"
	"time"
)

// Direction is the way from one host to another.
type Direction struct{ From, To netip.Addr }

// Fault is what happens to what is sent in a direction; the zero Fault is none.
type Fault struct {
	Cut   bool          // nothing comes: packets are lost, and the bytes of a stream wait
	Delay time.Duration // it comes so much later
	// Refuse loses packets, and resets the sender's TCP connection. A Proxy ignores it.
	Refuse bool
}

// Faults are those of all directions at this moment.
type Faults struct {
	mu      sync.Mutex // guards what follows
	faults  map[Direction]Fault
	stopped map[Direction]int
	changed chan struct{} // closed, and replaced, by Set
}

// NewFaults are none.
func NewFaults() *Faults {
	return &Faults{faults: map[Direction]Fault{}, stopped: map[Direction]int{}, changed: make(chan struct{})}
}

// Set changes the fault of a direction. What a host says to itself is on no wire, and has none.
func (f *Faults) Set(d Direction, fault Fault) {
	if d.From == d.To {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults[d] = fault
	close(f.changed)
	f.changed = make(chan struct{})
}

// Stopped is how often cuts of a direction have lost a packet, or held back a call or a piece of a stream.
func (f *Faults) Stopped(d Direction) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped[d]
}

// meet is of for something that is to pass now: a cut counts it.
func (f *Faults) meet(d Direction) (Fault, <-chan struct{}) {
	fault, changed := f.of(d)
	if fault.Cut {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.stopped[d]++
	}
	return fault, changed
}

// of is the fault of a direction, which holds at least until changed is closed.
func (f *Faults) of(d Direction) (_ Fault, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.faults[d], f.changed
}
