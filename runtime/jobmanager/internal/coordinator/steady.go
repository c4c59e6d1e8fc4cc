package coordinator

import (
	"math"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// outputGap is the average time between the epochs that only output waits for. Each costs a
	// Kafka transaction, so a steady stream would otherwise spend most of its CPU on commits.
	outputGap = 100 * time.Millisecond
	// outputBurst is how many such epochs may follow each other at once after a quiet period.
	outputBurst = 10
	// steadyWait is how long an epoch's first change must have waited to show that the job is in no
	// hurry. It is short, because a delayed fetch makes that change late.
	steadyWait = outputGap / 4
	// steadyRate is the records a second from which delayed fetches save any: two for each.
	steadyRate = 40
	// fetchLead is how long before a trigger the last delayed fetch is sent, so that the epoch includes
	// its records.
	fetchLead = 10 * time.Millisecond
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

// unhurried returns the length of the epoch that is triggered now, or 0 if the job commits so
// promptly that a delayed fetch would make most of its latency.
func (c *Coordinator) unhurried(now time.Time) time.Duration {
	waited := !c.prompt && now.Sub(c.wantSince) >= steadyWait
	if len(c.asked) == 0 && (c.interval >= outputGap || c.interval == 0 && waited) {
		return now.Sub(c.last)
	}
	return 0
}

// fetchDelay returns the time for which ingresses may delay fetches after the epoch's commit.
func (e *Epoch) fetchDelay(now time.Time) time.Duration {
	accepted, records := time.Duration(math.MaxInt64), uint64(0)
	for _, ack := range e.Acks {
		accepted = min(accepted, ack.DelayFetches)
		if ack.Totals != nil {
			for _, in := range ack.Totals.Ingresses {
				records += in.Read
			}
		}
	}
	if e.unhurried == 0 || float64(records) < steadyRate*e.unhurried.Seconds() {
		return 0
	}
	// Ingresses fetch in step with the lease's end, and the next triggers follow at whole gaps.
	accepted = (accepted + fetchLead).Truncate(wire.FetchGap) - fetchLead
	return max(accepted-now.Sub(e.Started), 0)
}
