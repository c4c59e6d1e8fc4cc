package wire

import (
	"maps"
	"slices"
	"sync"
)

// Network is the in-memory transport: endpoints by name in one process.
type Network struct {
	// Carry, if set before use, replaces immediate delivery, for simulation. It is called for each
	// message, and calls deliver from any goroutine when the message should arrive, or never.
	Carry func(from, to string, message Message, deliver func())
	// Lacks, if set before use, makes an endpoint look like a release without a feature. For simulation.
	Lacks func(endpoint, feature string) bool

	mu        sync.Mutex // guards endpoints; held while notifying inboxes, which never blocks
	endpoints map[string]*Endpoint
}

// NewNetwork makes an empty network.
func NewNetwork() *Network { return &Network{endpoints: map[string]*Endpoint{}} }

// Join adds an endpoint. A name joined twice replaces the first, as a restarted process does.
func (n *Network) Join(name string) *Endpoint {
	e := newEndpoint(name, n)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.endpoints[name] != nil {
		n.tell(name, &Gone{Cause: "replaced by another of the same name"})
	}
	n.endpoints[name] = e
	n.tell(name, &Here{})
	return e
}

// Leave removes an endpoint, as if its process had exited. It ignores a replaced endpoint.
func (n *Network) Leave(e *Endpoint) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.endpoints[e.name] == e {
		delete(n.endpoints, e.name)
		n.tell(e.name, &Gone{Cause: "the endpoint left the network"})
	}
}

// tell sends Here or Gone about one endpoint to the others. The caller holds mu.
func (n *Network) tell(of string, event Message) {
	for _, name := range slices.Sorted(maps.Keys(n.endpoints)) { // sorted, so that simulated runs replay
		n.endpoints[name].tell(of, event)
	}
}

// introduce implements transport. It skips endpoints without a leadership number, because those
// join before any role runs.
func (n *Network) introduce(e *Endpoint) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(n.endpoints)) {
		if _, number := ParseLeader(name); number > 0 {
			e.tell(name, &Here{})
		}
	}
}

func (n *Network) reaches(to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.endpoints[to] != nil
}

func (n *Network) send(from, to string, message Message, _ bool) bool {
	n.mu.Lock()
	target := n.endpoints[to]
	n.mu.Unlock()
	if target == nil {
		return false
	}
	if n.Lacks != nil && n.Lacks(from, featureStandby) {
		message = withoutSpares(message)
	}
	delivery := Delivery{From: from, Body: Encode(message)}
	if n.Carry != nil {
		n.Carry(from, to, message, func() { target.inbox.Put(delivery) })
		return true
	}
	target.inbox.Put(delivery)
	return true
}
