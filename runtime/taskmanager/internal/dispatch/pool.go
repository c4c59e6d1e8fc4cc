// Package dispatch runs a task's blocking requests, such as service calls and calls to remote
// functions, on other goroutines.
package dispatch

import (
	"sync"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// Pool runs each request on a worker goroutine, and wakes the task when it completes. Workers are
// reused, because their stacks have grown. The caller limits the requests in flight. A Pool belongs
// to its task's goroutine.
type Pool[R any] struct {
	send      func(*R)
	workers   []*worker[R] // the busy ones first
	busy      int
	completed *wire.Inbox[*worker[R]]
	taken     []*worker[R]
	running   sync.WaitGroup
}

type worker[R any] struct {
	start   chan struct{}
	request *R
	index   int // in Pool.workers
}

// NewPool returns a Pool whose workers call send, which stores its outcome in the request.
func NewPool[R any](wake chan struct{}, send func(*R)) *Pool[R] {
	return &Pool[R]{send: send, completed: wire.NewInbox[*worker[R]](wake)}
}

// Start sends a request without blocking.
func (p *Pool[R]) Start(request *R) {
	if p.busy == len(p.workers) {
		w := &worker[R]{start: make(chan struct{}, 1)}
		p.workers = append(p.workers, w)
		p.running.Go(func() {
			for range w.start {
				p.send(w.request)
				p.completed.Put(w)
			}
		})
	}
	w := p.workers[p.busy]
	w.request, w.index = request, p.busy
	p.busy++
	w.start <- struct{}{}
}

// Take appends the requests that have completed since the last call.
func (p *Pool[R]) Take(done []*R) []*R {
	p.taken = p.completed.Take(p.taken)
	for _, w := range p.taken {
		p.busy--
		last := p.workers[p.busy]
		p.workers[w.index], p.workers[p.busy], last.index = last, w, w.index
		done, w.request = append(done, w.request), nil
	}
	return done
}

// Busy returns the number of requests that Take has not returned.
func (p *Pool[R]) Busy() int { return p.busy }

// InFlight yields the requests that Take has not returned, in a reproducible order.
func (p *Pool[R]) InFlight(yield func(*R) bool) {
	for _, w := range p.workers[:p.busy] {
		if !yield(w.request) {
			return
		}
	}
}

// Shrink stops the idle workers.
func (p *Pool[R]) Shrink() {
	for _, w := range p.workers[p.busy:] {
		close(w.start)
	}
	p.workers = p.workers[:p.busy]
}

// Close stops all workers and waits for them. The caller must cancel the requests in flight first.
func (p *Pool[R]) Close() {
	p.busy = 0
	p.Shrink()
	p.running.Wait()
	p.completed.Close()
}
