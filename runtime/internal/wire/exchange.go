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
	Address  string // advertised by that process
}

// is reports whether the place matches a peer that has its endpoint. The address distinguishes two
// live processes with the same name.
func (p Place) is(peer *Peer) bool {
	return p.Address == peer.Address || p.Address == "" || peer.Address == ""
}

// way returns the link to a place's process, or nil. The caller holds mu.
func (h *Host) way(p Place) *link {
	if l := h.routes[p.Endpoint]; l != nil && p.is(&l.peer) {
		return l
	}
	return nil
}

// placed reports whether an attempt has tasks in l's process and not in its namesake, other.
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

// prefer reports whether one of the places is in peer and not in its namesake, other.
func prefer(places []Place, peer, other *Peer) bool {
	return slices.ContainsFunc(places, func(p Place) bool {
		return slices.Contains(peer.Endpoints, p.Endpoint) && p.Address == peer.Address && !p.is(other)
	})
}

// Exchange holds the channels of one attempt that have an end in this process. If one breaks,
// frames are missing, so the whole exchange ends. Each attempt has its own.
type Exchange struct {
	host    *Host
	attempt Attempt
	self    string
	places  []Place // by task
	began   time.Time
	broken  chan error

	// Guarded by the host's mu.
	inboxes map[uint16]*Inbox[[]byte]   // of the tasks that run here
	credits map[[2]uint16]*atomic.Int64 // remaining inbound credit, by remote and local task
	outlets map[[2]uint16]*outlet       // by local and remote task
	used    map[*link]bool              // links that its channels are bound to
	over    bool
}

// Exchange creates the channels of an attempt. places locates each task, and self is the local
// endpoint. No task may send until every TaskManager has created its Exchange and linked its tasks.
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

// checkPairs refuses a job that needs over maxChannels, which would break a shared connection.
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

// dialed yields the places that this process dials. In each pair, the smaller name dials.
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

// Link returns the queue for frames from task from to task to, as taskmanager.Config requires.
// inbox is the receiver's if it runs here, or else nil. from and to may be the ends of a trunk.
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

// credit returns a remote task's credit for a local one. The caller holds the host's mu.
func (x *Exchange) credit(from, to uint16) *atomic.Int64 {
	key := [2]uint16{from, to}
	if x.credits[key] == nil {
		x.credits[key] = &atomic.Int64{}
		x.credits[key].Store(Window)
	}
	return x.credits[key]
}

// Broken delivers an error if a needed connection is lost or cannot be made. The attempt must end.
func (x *Exchange) Broken() <-chan error { return x.broken }

// Close closes the channels. Call it after local tasks stop sending. Queued frames are still sent.
func (x *Exchange) Close() {
	h := x.host
	h.mu.Lock()
	if h.exchanges[x.attempt] != x {
		h.mu.Unlock()
		return // already closed
	}
	delete(h.exchanges, x.attempt)
	for _, o := range x.outlets {
		o.ended.Store(true)
		if o.link != nil { // even if the exchange is broken, since its other links still work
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

// part ends the exchange if it has used the lost link. The caller holds the host's mu.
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

// unreachable ends the exchanges older than reachLimit that have tasks at an unreachable address.
func (h *Host) unreachable(address string, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.exchanges {
		for _, p := range x.places {
			// An ended attempt may have the address from before a restart.
			met := h.way(p) != nil || x.over && h.routes[p.Endpoint] != nil
			if p.Address == address && !met && time.Since(x.began) > reachLimit {
				h.apart[p.Endpoint] = time.Now()
				x.end(fmt.Errorf("%s at %s cannot be reached: %w", p.Endpoint, address, cause))
			}
		}
	}
}
