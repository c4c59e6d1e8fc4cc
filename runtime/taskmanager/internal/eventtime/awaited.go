package eventtime

import (
	"slices"

	"github.com/weir-run/weir/functions"
)

// sealedMarks has the results of Clock.input and Clock.awaited at the last snapshot.
type sealedMarks struct{ input, awaited int64 }

// AwaitsCommit reports whether the next commit may fire a timer or resume a partition, in any task.
//
// A timer and the partitions that it waits for usually belong to different tasks. So each commit
// announces the lowest watermark that the job awaits, and a task asks for the next commit when its
// own partitions pass that mark. The last task to do so makes the timer due.
func (c *Clock) AwaitsCommit() bool {
	if !c.Enabled() {
		return false
	}
	mark, reached := c.sealed.awaited, c.committed.Input
	if c.committed.Awaited != nil {
		mark = min(mark, *c.committed.Awaited)
	}
	if c.committed.Proposed != nil {
		reached = *c.committed.Proposed
	}
	if c.awaited() < mark { // the other tasks do not know the new mark yet
		return true
	}
	return mark != never && (reached >= mark || c.sealed.input < mark && c.input() >= mark)
}

// awaited returns the lowest input watermark at which the task has work to do, or never.
func (c *Clock) awaited() int64 {
	if c.rationed || slices.ContainsFunc(c.sources, func(s *Source) bool { return s.paused > 0 }) {
		return functions.NoWatermark // any commit may resume a partition
	}
	mark, lags := int64(never), c.lags()
	for _, e := range c.timers.Events() {
		if due, lag := e.Due(), lags[e.Function]; due < never-lag {
			mark = min(mark, due+lag)
		}
	}
	return mark
}

// input returns the lowest watermark of the task's active partitions.
func (c *Clock) input() int64 {
	lowest := int64(functions.EndOfTime)
	for _, s := range c.sources {
		for _, p := range s.partitions {
			if !p.idle && !p.ended {
				lowest = min(lowest, p.watermark)
			}
		}
	}
	return lowest
}

// sealAwaited returns wire.Progress.Awaited for a snapshot.
func (c *Clock) sealAwaited() *int64 {
	if !c.scope.Plan.Batches {
		return nil
	}
	c.sealed = sealedMarks{input: c.input(), awaited: c.awaited()}
	if c.sealed.awaited == never {
		return nil
	}
	return new(c.sealed.awaited)
}
