package coordinator

import "github.com/weir-run/weir/runtime/internal/wire"

// laneCounts summarizes the lanes with unpublished output. Every lane reports its publication, so
// scanning all lanes on each event would be quadratic per checkpoint.
type laneCounts struct {
	overdue            int // more than maxUnpublished outboxes
	drainFirst         int
	drainUnlessAwaited int
}

// countLane adds a lane to the counts if by is 1, and removes it if by is -1.
func (c *Coordinator) countLane(lane string, by int) {
	switch owed := len(c.unpublished[lane]); {
	case owed == 0:
	case owed > maxUnpublished:
		c.lanes.overdue += by
	case c.drains[lane] == wire.DrainFirst:
		c.lanes.drainFirst += by
	case c.drains[lane] == wire.DrainUnlessAwaited:
		c.lanes.drainUnlessAwaited += by
	}
}

func (c *Coordinator) recountLanes() {
	c.lanes = laneCounts{}
	for lane := range c.unpublished {
		c.countLane(lane, 1)
	}
}

// backlog reports whether unpublished output must delay the next epoch.
func (c *Coordinator) backlog() bool {
	draining := c.lanes.drainFirst > 0 || c.lanes.drainUnlessAwaited > 0 && !c.awaited
	return c.lanes.overdue > 0 || draining && len(c.asked) == 0 || c.quiescence.pauses > 0 && c.Publishing()
}
