package wire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// maxLinks limits the processes in a cluster, so that an operator notices unexpected growth.
	maxLinks = 1024
	// maxLives is how many incarnations of a process are remembered, to refuse replaced ones.
	maxLives = 8
	// maxNames limits the remembered process names, which come and go with autoscaling.
	maxNames = 4096
	// probeTimeout is how long a process has to prove that it is alive when another claims its
	// name. A healthy one responds in milliseconds, and the claimant waits for handshakeTimeout.
	probeTimeout = 2 * time.Second
)

var errReplaced = errors.New("replaced by another connection with that process")

// acquainted returns an error if the dialed process is already connected or in a handshake. It runs
// before the dialer sends its proof, because the peer would replace the first connection with the
// second. If it returns nil, call greeted after the handshake.
func (h *Host) acquainted(s *session) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	life := s.hello.Incarnation
	if l := h.links[s.hello.Name]; l != nil && l.peer.Incarnation == life || h.greeting[life] {
		return connected(&s.hello.Peer)
	}
	h.greeting[life] = true
	return nil
}

// greeted allows the process to be dialed again.
func (h *Host) greeted(s *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.greeting, s.hello.Incarnation)
}

func connected(p *Peer) error {
	return &refusal{reason: reasonConnected, text: fmt.Sprintf("process %s is already connected", p.Name)}
}

// admit makes l the only link to its process. It first ends any older link and waits for it, so
// that no old message arrives after a new one. If two processes share a name, the connected one
// stays if it is alive, unless the JobManager has placed an attempt's tasks on the new one.
func (h *Host) admit(ctx context.Context, l *link) error {
	for {
		old, err := h.register(l)
		if old == nil {
			return err
		}
		switch {
		case old.peer.Incarnation != l.peer.Incarnation:
			if !h.placed(l, old) && old.alive(ctx) {
				return &refusal{reason: reasonDuplicate, text: fmt.Sprintf("a process named %s is already running at %s: rename this one, or stop that one",
					l.peer.Name, old.conn.RemoteAddr())}
			}
			if ctx.Err() != nil { // the liveness probe was cut short
				return ctx.Err()
			}
		case h.leads(old) && !h.leads(l): // simultaneous dials; the peer makes the same choice
			return connected(&l.peer)
		}
		old.end(errReplaced)
		<-old.done
	}
}

// leads reports whether the link was dialed by the process with the smaller name.
func (h *Host) leads(l *link) bool { return l.dialed == (h.config.Name < l.peer.Name) }

// register adds a link, or returns the existing link to that process.
func (h *Host) register(l *link) (*link, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &l.peer
	if p.Name == h.config.Name {
		return nil, &refusal{reason: reasonDuplicate, text: fmt.Sprintf("both processes are named %s: give each a unique name", p.Name)}
	}
	lives := h.lives[p.Name]
	if at := slices.IndexFunc(lives, func(life Peer) bool { return life.Incarnation == p.Incarnation }); at >= 0 && at < len(lives)-1 {
		return nil, &refusal{reason: reasonDuplicate, text: fmt.Sprintf("process %s was replaced by another with the same name: stop or restart this one", p.Name)}
	}
	if old := h.links[p.Name]; old != nil {
		return old, nil
	}
	if len(h.links) >= maxLinks {
		return nil, &refusal{reason: reasonTooMany, text: fmt.Sprintf("the limit of %d processes connected to %s is reached", len(h.links), h.config.Name)}
	}
	for _, name := range p.Endpoints {
		if h.endpoints[name] != nil {
			return nil, nameTaken(name, h.config.Name)
		}
		if other := h.routes[name]; other != nil {
			return nil, nameTaken(name, other.peer.Name)
		}
	}
	h.links[p.Name] = l
	if len(lives) == 0 || lives[len(lives)-1].Incarnation != p.Incarnation {
		h.remember(p.Name, append(lives, *p))
	}
	for _, name := range p.Endpoints {
		h.routes[name] = l
		delete(h.apart, name)
		for _, e := range h.endpoints {
			e.tell(name, &Here{})
		}
		waiting := h.waiting[name]
		delete(h.waiting, name)
		for _, o := range waiting {
			o.seek()
		}
	}
	return nil, nil
}

func nameTaken(endpoint, process string) error {
	return &refusal{reason: reasonName, text: fmt.Sprintf("endpoint %s already belongs to process %s", endpoint, process)}
}

// remember stores the incarnations of a process. The caller holds mu.
func (h *Host) remember(name string, lives []Peer) {
	if len(h.lives) >= maxNames && h.lives[name] == nil {
		for other := range h.lives {
			if h.links[other] == nil {
				delete(h.lives, other)
				break
			}
		}
	}
	h.lives[name] = lives[max(0, len(lives)-maxLives):]
}

// reinstate makes a replaced incarnation current again if a new attempt has tasks at its address
// and not at its successor's, since the JobManager has then gone back to it. Existing attempts are
// ignored, because they may have ended. An attempt that was placed before the process restarted
// keeps the successor from reconnecting until the next attempt. The caller holds mu.
func (h *Host) reinstate(places []Place) {
	for name, lives := range h.lives {
		for at, life := range slices.Backward(lives[:len(lives)-1]) {
			if prefer(places, &life, &lives[len(lives)-1]) {
				h.lives[name] = append(slices.Delete(lives, at, at+1), life)
				break
			}
		}
	}
}

// discard removes a link that never ran.
func (h *Host) discard(l *link, err error) {
	h.part(l, err)
	close(l.done)
}

// part removes a link that has stopped delivering, and notifies endpoints and exchanges.
func (h *Host) part(l *link, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.links[l.peer.Name] != l {
		return // it was not admitted
	}
	delete(h.links, l.peer.Name)
	for _, name := range l.peer.Endpoints {
		delete(h.routes, name)
		for _, e := range h.endpoints {
			e.tell(name, &Gone{Cause: cause.Error()})
		}
	}
	for _, x := range h.exchanges {
		x.part(l, cause)
	}
}
