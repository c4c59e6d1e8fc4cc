package coordinator

import "time"

const (
	// outputGap is the average time between the epochs that only output waits for. Each costs a
	// Kafka transaction, so a steady stream would otherwise spend most of its CPU on commits.
	outputGap = 100 * time.Millisecond
	// outputBurst is how many such epochs may follow each other at once after a quiet period.
	outputBurst = 10
)

// outputBudget is a token bucket for the epochs that only output waits for.
type outputBudget struct {
	refilled time.Time // when the bucket will be full
}

// next returns when the bucket has a token.
func (b *outputBudget) next() time.Time { return b.refilled.Add(-(outputBurst - 1) * outputGap) }

func (b *outputBudget) spend(now time.Time) { b.refilled = later(b.refilled, now).Add(outputGap) }

// onlyOutputWaits reports whether the budget for output applies to the next epoch.
func (c *Coordinator) onlyOutputWaits() bool {
	return c.interval == 0 && c.urgent && !c.prompt && !c.early && len(c.asked) == 0
}
