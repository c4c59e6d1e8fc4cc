package eventtime

import (
	"iter"
	"slices"

	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// feeders yields the windows of earlier stages that keep results for a stage until they expire, and
// the lag of those results. After a new version has changed a lag, the old one applies until its
// results are delivered.
func (c *Clock) feeders(stage int) iter.Seq2[uint16, int64] {
	return func(yield func(uint16, int64) bool) {
		p := c.scope.Plan
		for _, chain := range c.scope.Chains {
			if from := c.stageOf(chain.From); !chain.Waits() || from < 0 || from >= stage || c.stageOf(chain.To) != stage {
				continue
			}
			id := p.IDs[chain.From]
			current := p.Functions[id].Provisional() && window.Lag(p.Functions[id].Windows) == chain.Lag
			if (current || c.timers.Event(id).Due() <= chain.Until) && !yield(id, chain.Lag) {
				return
			}
		}
	}
}

// noteRepeatable records the windows that have fired in edition 1 and may fire again. An earlier
// release may have fired them, so their targets are unknown.
func (c *Clock) noteRepeatable() {
	for name, watermark := range c.committed.Watermarks {
		id, known := c.scope.Plan.IDs[name]
		if f := &c.scope.Plan.Functions[id]; known && watermark > 0 && f.Windows != nil && f.Windows.Lateness > 0 && !f.Provisional() {
			c.scope.Chains = c.scope.Chains.With(checkpoint.Chain{From: name, Until: watermark + 1 - f.Windows.Delay()})
		}
	}
}

// stageOf returns the index of a function's stage, or -1 if it has no watermark.
func (c *Clock) stageOf(function string) int {
	id, known := c.scope.Plan.IDs[function]
	for i, stage := range c.scope.Plan.EventTime {
		if known && slices.Contains(stage.Functions, id) {
			return i
		}
	}
	return -1
}

// lags returns how far each function stays behind the input. A stage inherits the lag of the previous
// one, whose timers may send to it.
func (c *Clock) lags() map[uint16]int64 {
	if !slices.ContainsFunc(c.scope.Chains, checkpoint.Chain.Waits) {
		return nil
	}
	lags, lag := map[uint16]int64{}, int64(0)
	for i, stage := range c.scope.Plan.EventTime {
		for feeder, more := range c.feeders(i) {
			lag = max(lag, lags[feeder]+more)
		}
		for _, id := range stage.Functions {
			lags[id] = lag
		}
	}
	return lags
}
