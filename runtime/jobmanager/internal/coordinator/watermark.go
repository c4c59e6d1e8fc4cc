package coordinator

import (
	"maps"
	"slices"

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
	idle := all.Input == functions.EndOfTime && !all.Ended
	if idle {
		all.Input, all.Reason = all.Newest, "all input is idle, so it waits for a record; see watermark.followClock"
		if all.Clock != nil {
			all.Reason = "all input is idle, so it follows the clock"
		}
		if all.Clock != nil && !e.Request.Final { // an advance would keep the job from sleeping
			all.Input = max(all.Input, *all.Clock)
		}
	}
	if previous == nil {
		previous = &checkpoint.EventTime{Input: functions.NoWatermark}
	}
	next := &checkpoint.EventTime{
		Input: max(previous.Input, *wire.Lower(&all.Input, all.Checked)), Slowest: all.Slowest, Watermarks: map[string]int64{},
		Late: previous.Late + all.Late, Outliers: previous.Outliers + all.Outliers,
		Backlog: all.Backlog, Quiet: all.Quiet, Idle: idle, Reason: all.Reason, Senders: addSenders(previous.Senders, all.Sent),
		Chains: previous.Chains.With(all.Chains...), Ordered: all.Ordered, Awaited: all.Awaited,
	}
	if all.Input > next.Input {
		next.Proposed = new(all.Input)
	}
	for function, limit := range all.Limits {
		before, ok := previous.Watermarks[function]
		if !ok {
			before = functions.NoWatermark
		}
		if lag := all.Lags[function]; lag > 0 && next.Input < functions.EndOfTime && next.Input-lag <= limit {
			limit, all.Waiting[function] = next.Input-lag, "the allowed lateness of an upstream window"
		}
		next.Watermarks[function] = max(before, min(next.Input, limit))
		if cause := all.Waiting[function]; cause != "" && next.Watermarks[function] < next.Input {
			if next.Waiting == nil {
				next.Waiting = map[string]string{}
			}
			next.Waiting[function] = cause
		}
	}
	return next
}

// addSenders returns known with more pairs of sender and target. It does not modify known.
func addSenders(known map[string][]string, sent [][2]string) map[string][]string {
	if len(sent) == 0 {
		return known
	}
	all := map[string][]string{}
	maps.Copy(all, known)
	for _, pair := range sent {
		sender, target := pair[0], pair[1]
		if i, found := slices.BinarySearch(all[target], sender); !found {
			all[target] = slices.Insert(slices.Clone(all[target]), i, sender)
		}
	}
	return all
}
