package taskmanager

import (
	"fmt"

	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// SpillConfig says when messages that wait leave memory for files of the checkpoint storage, and how many may.
type SpillConfig struct {
	Memory int   // bytes that a task's mailbox, and its output for other tasks, may each hold; 0 is 32 MiB
	Disk   int64 // bytes of a task in files before its job fails; 0 is 16 GiB
}

// overrun fails the job if spilled messages exceed the task's disk limit.
func (t *task) overrun() error {
	limit, exceeded := t.queue.DiskLimit(t.exchange.SpilledBytes())
	if !exceeded {
		return nil
	}
	id, ok := t.queue.LastSpilled()
	if !ok {
		id, ok = t.exchange.LastSpilled()
	}
	target := "an unknown function"
	if ok && int(id) < len(t.scope.Plan.Functions) {
		target = t.scope.Plan.Functions[id].Name.String()
	}
	return plan.Fatal(fmt.Errorf("task %d has spilled more than %d bytes of messages to disk (most recently for %s); check for a cycle between functions that produces more messages than it consumes",
		t.scope.ID, limit, target))
}
