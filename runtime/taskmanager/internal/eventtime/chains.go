package eventtime

import (
	"iter"
	"slices"

	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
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
			if from := c.stageOf(chain.From); !chain.Waits() || from < 0 || from >= stage || chain.To != "" && c.stageOf(chain.To) != stage {
				continue
			}
			id := p.IDs[chain.From]
			f := &p.Functions[id]
			current := f.Windows != nil && window.Lag(f.Windows) == chain.Lag &&
				(chain.To == "" && f.Windows.Final || chain.To != "" && f.Edition.CountsFiringsOnce())
			if (current || c.timers.Event(id).Due() <= chain.Until) && !yield(id, chain.Lag) {
				return
			}
		}
	}
}

// noteWindows records each window function's changes of edition and lateness, and the wait for its final callback.
// Nothing announces where that callback will send, so all later functions wait.
func (c *Clock) noteWindows() {
	s := c.scope
	for id := range s.Plan.Functions {
		f, watermark := &s.Plan.Functions[id], s.Watermarks[id]
		if f.Windows == nil || !f.Windows.EventTime() {
			continue
		}
		// The first record is for edition 1, which a job without records has had so far.
		for n := len(s.Chains.Of(checkpoint.ChainEdition, f.FullName)); n == 0 || n%2 == 1 == f.Edition.CountsFiringsOnce(); n++ {
			s.Chains = s.Chains.With(checkpoint.Chain{Kind: checkpoint.ChainEdition, From: f.FullName, Number: n, Until: watermark})
		}
		wait := checkpoint.Chain{Kind: checkpoint.ChainWaits, From: f.FullName, Lag: window.Lag(f.Windows), Until: watermark + window.Lag(f.Windows)}
		if f.Windows.Final && f.Windows.Lateness > 0 {
			s.Chains = s.Chains.With(wait)
		}
		expired := checkpoint.Chain{Kind: checkpoint.ChainExpired, From: f.FullName, Lag: wait.Lag, Until: watermark}
		if len(s.Chains.Of(checkpoint.ChainExpired, f.FullName)) == 0 { // an older release kept no record
			expired.Start = max(watermark+1, 0)
		}
		s.Chains = s.Chains.With(expired)
		for _, old := range s.Chains.Of(checkpoint.ChainWaits, f.FullName) {
			if old.To != "" && old.Lag < wait.Lag && old.Until >= watermark { // more lateness has postponed pending passes
				wait.To = old.To
				s.Chains = s.Chains.With(wait)
			}
		}
	}
}

// mayChainPreviews reports whether the job needs Scope.Chains in its checkpoints, even without event time.
func (c *Clock) mayChainPreviews() bool {
	several := c.scope.Plan.WindowFunctions > 1
	return slices.ContainsFunc(c.scope.Plan.Functions, func(f plan.Function) bool {
		if f.Windows == nil || !f.Edition.CountsFiringsOnce() {
			return false
		}
		if f.Windows.ProcessingTime { // a deployment can add the other condition; see checkpoint.ChainBegan
			return several || f.Windows.Early > 0
		}
		return several && f.Windows.Early > 0
	})
}

// stageOf returns the index of a function's stage, or -1 if it has no watermark.
func (c *Clock) stageOf(function string) int {
	id, known := c.scope.Plan.IDs[function]
	if !known {
		return -1
	}
	return c.scope.Plan.StageOf(id)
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
