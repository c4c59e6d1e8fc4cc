package master

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// overdueTimers raises the warning that timers have overtaken input, once for each attempt. No task
// can do that, because a timer and the partition with its input may belong to different tasks.
type overdueTimers struct{ warned wire.Attempt }

// check adds the warning to an acknowledgement of e.
func (o *overdueTimers) check(e *coordinator.Epoch, job *functions.Job) {
	var overdue loading.Overdue
	for _, ack := range e.Acks {
		overdue.Add(ack.Overdue)
		if w := overdue.Warning(job); w != nil && o.warned != ack.Attempt {
			o.warned, ack.Warnings = ack.Attempt, ack.Warnings.With(checkpoint.Warning{Warning: *w})
		}
	}
}
