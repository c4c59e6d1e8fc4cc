package wire

import (
	"context"
	"sync"

	"github.com/weir-run/weir/router"
)

// featureSubscriptions means that a process understands Call.Watch and Reply.Cursor.
const featureSubscriptions = "subscriptions"

// refuseWatch responds for a peer that would treat a poll as a plain request.
func refuseWatch(c *Call) *Reply {
	problem := router.WatchUnsupported()
	return &Reply{ID: c.ID, Status: problem.Status, Problem: problem}
}

// awaitDetached is Await for a call with Watch.Detach.
func awaitDetached(send func(tell func(router.Answer)) (id uint64), forget func(id uint64)) router.Answer {
	p := &pendingPoll{forget: forget}
	p.id = send(func(a router.Answer) { p.finish(&a) })
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.finished {
		return *p.answer
	}
	return router.Answer{Pending: p}
}

// pendingPoll implements router.PendingPoll.
type pendingPoll struct {
	id     uint64
	forget func(id uint64)

	mu       sync.Mutex // guards the fields below, which are each set once
	done     func(router.Answer, error)
	finished bool
	answer   *router.Answer // nil if the poll was canceled
}

func (p *pendingPoll) Then(done func(router.Answer, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.done = done; p.finished {
		go p.deliver()
	}
}

func (p *pendingPoll) Cancel() { p.finish(nil) }

func (p *pendingPoll) finish(answer *router.Answer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.finished {
		return
	}
	if p.finished, p.answer = true, answer; p.done != nil {
		go p.deliver()
	}
}

func (p *pendingPoll) deliver() {
	growStack(0)
	if p.answer != nil {
		p.done(*p.answer, nil)
		return
	}
	p.forget(p.id)
	p.done(router.Answer{}, context.Canceled)
}

// growStack gives a new goroutine the 16 KiB of stack that the next poll needs. Growing it in steps,
// with many frames to move, was a third of a poll's cost in the subscriptions benchmark.
//
//go:noinline
func growStack(i int) byte {
	var frame [10 << 10]byte
	return frame[i]
}
