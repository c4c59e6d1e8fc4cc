package master

import (
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
)

// defaultRequestBudget is in storage requests per second. At 25 ms per request, a job on a few
// TaskManagers cannot checkpoint fast enough to exceed it.
const defaultRequestBudget = 200

// chargeRequests counts the requests of all processes against the budget, before e is committed.
func (c *checkpointer) chargeRequests(e *coordinator.Epoch) {
	budget, requests := c.requestBudget(e), c.handle.Metrics.Storage.Watch.Take()
	c.handle.Metrics.Budgeted(budget, c.coordinator.Charge(time.Now(), requests.Sum(), budget))
}

// requestBudget returns the budget that applies to the attempt, or 0 if there is none.
func (c *checkpointer) requestBudget(e *coordinator.Epoch) int {
	for _, ack := range e.Acks {
		if ack.Requests == nil { // an older TaskManager, which would not report full buffers
			return 0
		}
	}
	switch {
	case c.store.Version().Job.Checkpoints.Interval > 0:
		return 0
	case c.env.RequestBudget == 0 && len(e.Acks) > 1:
		return defaultRequestBudget
	}
	return max(c.env.RequestBudget, 0)
}
