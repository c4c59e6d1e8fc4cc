package coordinator

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// EventTime returns the watermarks that the epoch commits, given those of the previous manifest.
// An epoch is a consistent cut, so every unprocessed message is in some worker's report.
func (e *Epoch) EventTime(previous *checkpoint.EventTime) *checkpoint.EventTime {
	all := wire.NewProgress()
	for _, ack := range e.Acks {
		if ack.Progress == nil {
			return previous
		}
		all.Add(ack.Progress)
	}
	if all.Input == functions.EndOfTime && !all.Ended { // all partitions are idle
		all.Input = all.Newest
	}
	if previous == nil {
		previous = &checkpoint.EventTime{Input: functions.NoWatermark}
	}
	next := &checkpoint.EventTime{
		Input: max(previous.Input, all.Input), Slowest: all.Slowest, Watermarks: map[string]int64{},
		Late: previous.Late + all.Late, Outliers: previous.Outliers + all.Outliers,
	}
	for function, limit := range all.Limits {
		before, ok := previous.Watermarks[function]
		if !ok {
			before = functions.NoWatermark
		}
		next.Watermarks[function] = max(before, min(next.Input, limit))
	}
	return next
}
