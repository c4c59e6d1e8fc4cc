package exchange

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// windowsBytes bounds the sum of the windows of a task's senders. Both ends of a channel derive
	// its window from it, so changing it needs a wire feature.
	windowsBytes = 8 << 20
	// poolBytes is the credit that a task lends to senders whose window is too small. The last loan
	// may exceed it, so that a message of any size can pass.
	poolBytes = 8 << 20
)

// fullWindow returns the largest window of a channel. Simulation builds use a small one.
func fullWindow() int { return planted.Limit(wire.Window, 300) }

func sharedWindow(tasks int) int {
	return min(fullWindow(), planted.Limit(windowsBytes, 300)/max(tasks-1, 1))
}

func pool() int { return planted.Limit(poolBytes, 100) }

// poolShare returns how much of the pool a loan occupies. The cap keeps one stalled sender with a
// huge message from blocking the loans of all others.
func poolShare(loan int) int { return min(max(loan, 0), pool()/2) }

// budget is the credit that a task gives to its senders, like Flink's exclusive and floating
// buffers. Each sender owns a window. If that is less than a full one, a sender that runs out
// announces its next frames in a demand, and borrows what it lacks from a pool.
//
// A loan covers only frames that are ready to send, and their arrival repays it, so an idle sender
// holds none. Demands are served in order, and are limited to a full window or one frame.
type budget struct {
	window    int
	lent      int
	owing     []*channel // their credit was withheld because the queue was congested
	borrowing []*channel // they wait for a loan, in order of arrival
}

func (b *budget) lends() bool { return b.window < fullWindow() }

// covers reports whether credit suffices for a frame. Without loans, a frame may overdraw it.
func (b *budget) covers(credit int, frame []byte) bool {
	return credit >= len(frame) || credit > 0 && !b.lends()
}

// InFlightLimit returns about how many bytes can still arrive after the task stops granting credit.
func (x *Exchange) InFlightLimit() int {
	if x.lends() {
		return windowsBytes + poolBytes + 2*functions.MaxMessageBytes
	}
	return x.tasks * x.window
}

// demand announces the frames that wait for credit, unless an earlier demand is outstanding.
func (x *Exchange) demand(c *channel) {
	if len(c.queue) == 0 || c.demanded > 0 || !x.lends() {
		return
	}
	size := 0
	for _, frame := range c.queue {
		if size > 0 && size+len(frame) > fullWindow() {
			break
		}
		size += len(frame)
		c.demanded++
	}
	c.inbox.Put(wire.AppendDemand(nil, uint16(x.id), uint16(c.task), x.attempt, size))
}

func (x *Exchange) receiveDemand(c *channel, size int) {
	c.wanted = size
	if !c.borrowing {
		c.borrowing, x.borrowing = true, append(x.borrowing, c)
	}
	x.grant(c)
}

// charge accounts for a data frame that has arrived.
func (x *Exchange) charge(c *channel, frame []byte) error {
	if x.mesh != nil && !x.covers(x.window-c.owed, frame) { // otherwise the transport checks
		return fmt.Errorf("task %d exceeded its credit for task %d", c.task, x.id)
	}
	x.lent -= poolShare(-c.owed) - poolShare(-c.owed-len(frame))
	c.owed += len(frame)
	c.wanted = max(c.wanted-len(frame), 0)
	x.grant(c)
	return nil
}

// grant refills a sender's window, at least a quarter at a time unless the sender is waiting.
func (x *Exchange) grant(c *channel) {
	switch {
	case c.owed <= 0, c.owed < x.window/4 && c.wanted <= x.window-c.owed:
	case !x.queue.Congested():
		x.sendCredit(c, c.owed)
	case !c.owing:
		c.owing, x.owing = true, append(x.owing, c)
	}
}

// GrantCredit returns the credit that was withheld while the queue was congested, and makes loans.
func (x *Exchange) GrantCredit() {
	if x.queue.Congested() {
		return
	}
	for len(x.borrowing) > 0 && x.lent < pool() {
		c := x.borrowing[0]
		c.borrowing, x.borrowing = false, x.borrowing[1:]
		if loan := c.wanted - x.window; loan > 0 { // its previous loan was repaid before this demand
			x.lent += poolShare(loan)
			x.sendCredit(c, c.owed+loan)
		}
	}
	for _, c := range x.owing {
		c.owing = false
		x.grant(c)
	}
	x.owing = x.owing[:0]
}

func (x *Exchange) sendCredit(c *channel, size int) {
	c.owed -= size
	c.inbox.Put(wire.AppendCredit(nil, uint16(x.id), uint16(c.task), x.attempt, size))
}
