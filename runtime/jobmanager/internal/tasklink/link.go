// Package tasklink sends queries to a job's running tasks. See [Link].
package tasklink

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// PollTimeout limits the wait for TaskManagers' measurements.
const PollTimeout = 2 * time.Second

// Link connects any goroutine to the running tasks of one job. The master sets the route when an
// attempt starts, and the dispatcher delivers the responses. So a query does not wait for a master
// that is blocked on storage. When the attempt ends, all pending queries fail at once.
type Link struct {
	endpoint *wire.Endpoint
	route    atomic.Pointer[Route]

	mu      sync.Mutex                     // guards the fields below
	last    uint64                         // query ID; starts at random so that responses to another leader match nothing
	waiting map[uint64]chan<- *wire.Answer // each channel has room for all of its responses
}

const attemptOver = "the attempt has ended"

// New returns a link without a route.
func New(endpoint *wire.Endpoint) *Link {
	return &Link{endpoint: endpoint, last: rand.Uint64(), waiting: map[uint64]chan<- *wire.Answer{}}
}

// Route returns the route of the running attempt, or nil.
func (l *Link) Route() *Route { return l.route.Load() }

// SetRoute replaces the route. r is nil if the tasks take no further requests.
func (l *Link) SetRoute(r *Route) { l.route.Store(r) }

// Send sends a query to a TaskManager and returns its ID. answers must have room for the response.
func (l *Link) Send(taskManager string, attempt wire.Attempt, q wire.Query, answers chan<- *wire.Answer) uint64 {
	l.mu.Lock()
	l.last++
	q.Attempt, q.ID, l.waiting[l.last] = attempt, l.last, answers
	l.mu.Unlock()
	l.endpoint.Send(taskManager, &q)
	return q.ID
}

func (l *Link) forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, id)
}

// Deliver passes a response to its query, if that is still pending.
func (l *Link) Deliver(a *wire.Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if answers := l.waiting[a.ID]; answers != nil {
		delete(l.waiting, a.ID)
		answers <- a
	}
}

// EndAttempt removes the route and fails all pending queries.
func (l *Link) EndAttempt() {
	l.route.Store(nil)
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, answers := range l.waiting {
		answers <- &wire.Answer{ID: id, Problem: attemptOver}
	}
	clear(l.waiting)
}

// Ask sends a query to the task that owns q.Key. It returns nil if ctx ends first.
func (l *Link) Ask(ctx context.Context, r *Route, q wire.Query) *wire.Answer {
	return l.AskAll(ctx, r, []wire.Query{q})[0]
}

// AskAll is Ask for several queries. It sends them in order, before it waits for any response.
func (l *Link) AskAll(ctx context.Context, r *Route, queries []wire.Query) []*wire.Answer {
	all, ids, pending := make([]*wire.Answer, len(queries)), make([]uint64, len(queries)), make([]chan *wire.Answer, len(queries))
	for i := range queries {
		pending[i] = make(chan *wire.Answer, 1)
		ids[i] = l.Send(r.TaskManagerOf(queries[i].Key), r.Attempt, queries[i], pending[i])
		if l.route.Load() != r { // the attempt may have ended before the query was registered
			l.Deliver(&wire.Answer{ID: ids[i], Problem: attemptOver})
		}
	}
	for i := range queries {
		select {
		case all[i] = <-pending[i]:
		case <-ctx.Done():
			l.forget(ids[i])
		}
	}
	return all
}

// Poll sends a query to all TaskManagers of an attempt, and returns nil unless all respond.
func (l *Link) Poll(ctx context.Context, r *Route, q wire.Query) (all []*wire.Answer) {
	ctx, cancel := context.WithTimeout(ctx, PollTimeout)
	defer cancel()
	answers, asked := make(chan *wire.Answer, len(r.Places)), map[string]bool{}
	for _, place := range r.Places {
		if !asked[place.Endpoint] {
			asked[place.Endpoint] = true
			id := l.Send(place.Endpoint, r.Attempt, q, answers)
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

// Dismiss halts the tasks of a deleted job or an old attempt that report themselves. For failed
// tasks this stops the TaskManager from reporting the failure to every new leader.
func Dismiss(endpoint *wire.Endpoint, from string, message wire.Message) {
	switch message.(type) {
	case *wire.Running, *wire.Failed:
		endpoint.Send(from, &wire.Halt{Attempt: AttemptOf(message)})
	}
}

// Route locates the tasks of a running attempt. It never changes.
type Route struct {
	Attempt wire.Attempt
	Places  []wire.Place // by task
	Groups  int          // key groups of the job
	Log     *checkpoint.Log

	Draining atomic.Bool  // see wire.DrainCalls
	Pending  atomic.Int64 // forwarded calls that a drain waits for; a call counts before it checks Draining
}

// TaskManagerOf returns the endpoint of the TaskManager that owns a key.
func (r *Route) TaskManagerOf(key []byte) string {
	return r.Places[functions.Owner(functions.GroupOf(functions.Hash(key), r.Groups), r.Groups, len(r.Places))].Endpoint
}

// AttemptOf returns the attempt that a control message is about, or the zero value.
func AttemptOf(message wire.Message) wire.Attempt {
	switch a := message.(type) {
	case *wire.Deployed:
		return a.Attempt
	case *wire.Running:
		return a.Attempt
	case *wire.Adopted:
		return a.Attempt
	case *wire.Prepared:
		return a.Attempt
	case *wire.Spares:
		return a.Attempt
	case *wire.Followed:
		return a.Attempt
	case *wire.Warmed:
		return a.Attempt
	case *wire.Failed:
		return a.Attempt
	case *wire.Waiting:
		return a.Attempt
	case *wire.Started:
		return a.Attempt
	case *wire.CallsDrained:
		return a.Attempt
	case *wire.Aligned:
		return a.Attempt
	case *wire.Dropped:
		return a.Attempt
	case *wire.Want:
		return a.Attempt
	case *wire.Acknowledge:
		return a.Attempt
	case *wire.Published:
		return a.Attempt
	case *wire.Folded:
		return a.Attempt
	case *wire.Halted:
		return a.Attempt
	case *wire.Finished:
		return a.Attempt
	case *wire.Answer:
		return a.Attempt
	case *wire.Grant:
		return a.Attempt
	case *wire.Refuse:
		return a.Attempt
	case *wire.Reserved:
		return a.Attempt
	case *wire.Unfit:
		return a.Attempt
	case *wire.Yield:
		return a.Attempt
	case *wire.Rebalance:
		return a.Attempt
	}
	return wire.Attempt{}
}
