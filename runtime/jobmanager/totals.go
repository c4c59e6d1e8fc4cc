package jobmanager

import (
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// nextTotals adds the records of an epoch to the totals of the previous manifest.
func nextTotals(previous *checkpoint.Manifest, e *coordinator.Epoch) *checkpoint.Totals {
	next := &checkpoint.Totals{}
	add := func(t *checkpoint.Totals) {
		if t == nil { // from an earlier release
			t = &checkpoint.Totals{Incomplete: true}
		}
		next.Add(t)
	}
	if len(previous.Snapshots) > 0 {
		add(previous.Totals)
	}
	for _, ack := range e.Acks {
		add(ack.Totals)
	}
	return next
}
