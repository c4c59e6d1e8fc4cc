package jobmanager

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// taskLink connects any goroutine to the running tasks of one job. The master sets the route when an
// attempt starts, and the dispatcher delivers the responses. So a query does not wait for a master
// that is blocked on storage. When the attempt ends, all pending queries fail at once.
type taskLink struct {
	endpoint *wire.Endpoint
	route    atomic.Pointer[route]

	mu      sync.Mutex                     // guards the fields below
	last    uint64                         // query ID; starts at random so that responses to another leader match nothing
	waiting map[uint64]chan<- *wire.Answer // each channel has room for all of its responses
}

const attemptOver = "the attempt has ended"

// newLink returns a link without a route.
func newLink(endpoint *wire.Endpoint) *taskLink {
	return &taskLink{endpoint: endpoint, last: rand.Uint64(), waiting: map[uint64]chan<- *wire.Answer{}}
}

// current returns the route of the running attempt, or nil.
func (l *taskLink) current() *route { return l.route.Load() }

// setRoute replaces the route. r is nil if the tasks take no further requests.
func (l *taskLink) setRoute(r *route) { l.route.Store(r) }

// send sends a query to a TaskManager and returns its ID. answers must have room for the response.
func (l *taskLink) send(taskManager string, attempt wire.Attempt, q wire.Query, answers chan<- *wire.Answer) uint64 {
	l.mu.Lock()
	l.last++
	q.Attempt, q.ID, l.waiting[l.last] = attempt, l.last, answers
	l.mu.Unlock()
	l.endpoint.Send(taskManager, &q)
	return q.ID
}

func (l *taskLink) forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, id)
}

// deliver passes a response to its query, if that is still pending.
func (l *taskLink) deliver(a *wire.Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if answers := l.waiting[a.ID]; answers != nil {
		delete(l.waiting, a.ID)
		answers <- a
	}
}

// endAttempt removes the route and fails all pending queries.
func (l *taskLink) endAttempt() {
	l.route.Store(nil)
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, answers := range l.waiting {
		answers <- &wire.Answer{ID: id, Problem: attemptOver}
	}
	clear(l.waiting)
}

// ask sends a query to the task that owns q.Key. It returns nil if ctx ends first.
func (l *taskLink) ask(ctx context.Context, r *route, q wire.Query) *wire.Answer {
	answers := make(chan *wire.Answer, 1)
	id := l.send(r.place(q.Key), r.attempt, q, answers)
	if l.route.Load() != r { // the attempt may have ended before the query was registered
		l.deliver(&wire.Answer{ID: id, Problem: attemptOver})
	}
	select {
	case a := <-answers:
		return a
	case <-ctx.Done():
		l.forget(id)
		return nil
	}
}

// poll sends a query to all TaskManagers of an attempt, and returns nil unless all respond.
func (l *taskLink) poll(ctx context.Context, r *route, q wire.Query) (all []*wire.Answer) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	answers, asked := make(chan *wire.Answer, len(r.places)), map[string]bool{}
	for _, place := range r.places {
		if !asked[place.Endpoint] {
			asked[place.Endpoint] = true
			id := l.send(place.Endpoint, r.attempt, q, answers)
			defer l.forget(id)
		}
	}
	for range asked {
		select {
		case a := <-answers:
			if a.Problem != "" {
				return nil
			}
			all = append(all, a)
		case <-ctx.Done():
			return nil
		}
	}
	return all
}

// dismiss halts the tasks of a deleted job or an old attempt that report themselves. For failed
// tasks this stops the TaskManager from reporting the failure to every new leader.
func dismiss(endpoint *wire.Endpoint, from string, message wire.Message) {
	switch message.(type) {
	case *wire.Running, *wire.Failed:
		endpoint.Send(from, &wire.Halt{Attempt: attemptOf(message)})
	}
}
