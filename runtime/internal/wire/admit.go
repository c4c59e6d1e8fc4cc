package wire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// maxLinks bounds the processes of a cluster: an operator who has more wants to know first.
	maxLinks = 1024
	// maxLives is how many incarnations of a process are remembered, so that one that was replaced stays out.
	maxLives = 8
	// maxNames bounds for how many processes they are: names that come and go with elastic hosts.
	maxNames = 4096
	// probeTimeout is in what time a process must show that it is alive, when another comes with its name. A healthy one
	// answers in milliseconds; the one who asks waits handshakeTimeout.
	probeTimeout = 2 * time.Second
)

var errReplaced = errors.New("replaced by another connection with that process")

// acquainted tells the one who dials that the two are connected already, or about to be, before it proves anything: for a second
// connection the other side would end the first. Unless it says so, greeted has to be called when the handshake is over.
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

// greeted lets that process be dialed again.
func (h *Host) greeted(s *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.greeting, s.hello.Incarnation)
}

func connected(p *Peer) error {
	return &refusal{reason: reasonConnected, text: fmt.Sprintf("process %s is already connected", p.Name)}
}

// admit makes a link the one with its process. An older one is ended first, to its last message, so that nothing of it can
// come behind the first of the other. Of two processes of one name, the one that is alive stays, unless an attempt has its
// tasks on the other: that is the one which the JobManager knows.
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
			if ctx.Err() != nil { // nobody has found out whether that one is alive
				return ctx.Err()
			}
		case h.leads(old) && !h.leads(l): // both have dialed at once; the other side decides alike
			return connected(&l.peer)
		}
		old.end(errReplaced)
		<-old.done
	}
}

// leads says that the process with the smaller name has dialed.
func (h *Host) leads(l *link) bool { return l.dialed == (h.config.Name < l.peer.Name) }

// register enters a link, or gives the one that is in its place.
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

// remember keeps the lives of a process. The caller holds mu.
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

// reinstate has a process that was replaced take the place of its successor again, when a new attempt has tasks at its address and not
// at the successor's: the JobManager has gone back to it. Attempts that were there before say nothing, as they may be over. One that
// was placed before its process began anew keeps the successor from connecting again, until the next attempt says otherwise. The caller holds mu.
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

// discard takes out a link that never ran.
func (h *Host) discard(l *link, err error) {
	h.part(l, err)
	close(l.done)
}

// part takes a link out that delivers nothing any more, and tells who has to know.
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
