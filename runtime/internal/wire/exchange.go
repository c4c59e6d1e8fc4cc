package wire

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Place is where a task runs.
type Place struct {
	Endpoint string // of its TaskManager
	Address  string // where that is reached, as its process says itself
}

// is says whether a place may be in a process that has its endpoint: of two that live with one name the address tells which.
func (p Place) is(peer *Peer) bool {
	return p.Address == peer.Address || p.Address == "" || peer.Address == ""
}

// way is the connection with the process that a place is in, if there is one. The caller holds mu.
func (h *Host) way(p Place) *link {
	if l := h.routes[p.Endpoint]; l != nil && p.is(&l.peer) {
		return l
	}
	return nil
}

// placed says that an attempt has tasks in the process of a connection, and not in the other one of that name.
func (h *Host) placed(l, other *link) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.exchanges {
		if prefer(x.places, &l.peer, &other.peer) {
			return true
		}
	}
	return false
}

// prefer says that one of the places is in a process, and not in the other one of that name.
func prefer(places []Place, peer, other *Peer) bool {
	return slices.ContainsFunc(places, func(p Place) bool {
		return slices.Contains(peer.Endpoints, p.Endpoint) && p.Address == peer.Address && !p.is(other)
	})
}

// Exchange is the channels between the tasks of one attempt, as far as they have an end in this process. What breaks one of
// them ends the exchange, because frames are missing then: another attempt has another one.
type Exchange struct {
	host    *Host
	attempt Attempt
	self    string
	places  []Place // by task
	began   time.Time
	broken  chan error

	// Guarded by the host's mu.
	inboxes map[uint16]*Inbox[[]byte]   // of the tasks that run here
	credits map[[2]uint16]*atomic.Int64 // by the task elsewhere, and the one here: what may still come
	outlets map[[2]uint16]*outlet       // by the task here, and the one elsewhere
	used    map[*link]bool              // connections that have carried a frame, or were to
	over    bool
}

// Exchange makes the channels of an attempt, of which places says where each task runs; self is the endpoint of those here.
// Every TaskManager of the attempt must have made its own, and linked its tasks, before a task of any of them sends.
func (h *Host) Exchange(attempt Attempt, self string, places []Place) (*Exchange, error) {
	if err := checkPairs(self, places); err != nil {
		return nil, err
	}
	return h.Trunks(attempt, self, places)
}

// Trunks is like Exchange for an attempt that links only trunks, and so has no limit on task pairs.
func (h *Host) Trunks(attempt Attempt, self string, places []Place) (*Exchange, error) {
	if len(attempt.Job) > maxOpenBytes-12 || len(places) > trunkBit {
		return nil, fmt.Errorf("a job uid of %d bytes or a task count of %d is too large for a channel name", len(attempt.Job), len(places))
	}
	x := &Exchange{
		host: h, attempt: attempt, self: self, places: places, began: time.Now(), broken: make(chan error, 1), inboxes: map[uint16]*Inbox[[]byte]{},
		credits: map[[2]uint16]*atomic.Int64{}, outlets: map[[2]uint16]*outlet{}, used: map[*link]bool{},
	}
	h.mu.Lock()
	if h.exchanges[attempt] != nil {
		h.mu.Unlock()
		return nil, fmt.Errorf("attempt %d of job %s already has channels in this process", attempt.Attempt, attempt.Job)
	}
	h.exchanges[attempt] = x
	h.reinstate(places)
	h.mu.Unlock()
	for p := range x.dialed() {
		h.want(p.Address, p.Endpoint)
	}
	return x, nil
}

// checkPairs refuses what would end a connection, and with it the attempts of all other jobs that have channels there.
func checkPairs(self string, places []Place) error {
	tasks := map[string]int{}
	for _, p := range places {
		tasks[p.Endpoint]++
	}
	for name, there := range tasks {
		if name != self && tasks[self]*there > maxChannels {
			return fmt.Errorf("the job has %d tasks in %s and %d in %s, but a connection supports %d task pairs: use more TaskManagers or lower the parallelism",
				tasks[self], self, there, name, maxChannels)
		}
	}
	return nil
}

// dialed yields the places that this process connects with: of two, the one with the smaller name dials.
func (x *Exchange) dialed() func(func(Place) bool) {
	return func(yield func(Place) bool) {
		met := map[string]bool{}
		for _, p := range x.places {
			if p.Endpoint > x.self && !met[p.Endpoint] && p.Address != "" {
				met[p.Endpoint] = true
				if !yield(p) {
					return
				}
			}
		}
	}
}

// Link gives where task from puts its frames for task to, whose inbox is given when it runs here; it fits taskmanager.Config.
// from and to may also be the ends of a trunk.
func (x *Exchange) Link(from, to int, inbox *Inbox[[]byte]) *Inbox[[]byte] {
	x.host.mu.Lock()
	defer x.host.mu.Unlock()
	if inbox != nil {
		x.inboxes[uint16(to)] = inbox
		return inbox
	}
	key := [2]uint16{uint16(from), uint16(to)}
	o := x.outlets[key]
	if o == nil {
		o = &outlet{exchange: x, from: key[0], to: key[1], place: x.places[to&^trunkBit], back: x.credit(key[1], key[0])}
		o.inbox = newOutbox[[]byte](o.stir)
		x.outlets[key] = o
	}
	return o.inbox
}

// credit is what may still come from a task elsewhere for one here. The caller holds the host's mu.
func (x *Exchange) credit(from, to uint16) *atomic.Int64 {
	key := [2]uint16{from, to}
	if x.credits[key] == nil {
		x.credits[key] = &atomic.Int64{}
		x.credits[key].Store(Window)
	}
	return x.credits[key]
}

// Broken has the reason when a connection is lost that has carried frames, or cannot be made: the attempt has to end.
func (x *Exchange) Broken() <-chan error { return x.broken }

// Close ends the channels once no task here sends any more; what was put is still sent.
func (x *Exchange) Close() {
	h := x.host
	h.mu.Lock()
	if h.exchanges[x.attempt] != x {
		h.mu.Unlock()
		return // it is closed
	}
	delete(h.exchanges, x.attempt)
	for _, o := range x.outlets {
		o.ended.Store(true)
		if o.link != nil { // of an exchange that is broken too: its other connections are whole
			o.link.active.Put(o)
		}
	}
	h.dropWaiting(x)
	h.mu.Unlock()
	for p := range x.dialed() {
		h.unwant(p.Address)
	}
}

// dropWaiting forgets the outlets that wait for a connection. The caller holds mu.
func (h *Host) dropWaiting(x *Exchange) {
	for name, waiting := range h.waiting {
		kept := waiting[:0]
		for _, o := range waiting {
			if o.exchange != x {
				kept = append(kept, o)
			}
		}
		clear(waiting[len(kept):])
		if h.waiting[name] = kept; len(kept) == 0 {
			delete(h.waiting, name)
		}
	}
}

// part ends the exchange when the connection has carried anything of it. The caller holds the host's mu.
func (x *Exchange) part(l *link, cause error) {
	if x.used[l] {
		x.end(cause)
	}
}

func (x *Exchange) end(cause error) {
	if x.over {
		return
	}
	x.over = true
	x.broken <- cause // its capacity is 1, and over is set once
	for _, o := range x.outlets {
		o.inbox.Close()
	}
	x.host.dropWaiting(x)
}

// unreachable ends the attempts that have had tasks at an address for long enough, where nobody can be connected.
func (h *Host) unreachable(address string, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.exchanges {
		for _, p := range x.places {
			// An attempt that is over may have the address of before a restart.
			met := h.way(p) != nil || x.over && h.routes[p.Endpoint] != nil
			if p.Address == address && !met && time.Since(x.began) > reachLimit {
				h.apart[p.Endpoint] = time.Now()
				x.end(fmt.Errorf("%s at %s cannot be reached: %w", p.Endpoint, address, cause))
			}
		}
	}
}
