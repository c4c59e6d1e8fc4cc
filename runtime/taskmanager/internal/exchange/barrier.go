package exchange

import (
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// allTasks is the sender of the one barrier that a Mesh passes to each task. It is not a task ID.
const allTasks = 1<<16 - 1

// Capture returns the output that waits for credit. Call Flush first.
func (x *Exchange) Capture() []queue.Part {
	var queued []queue.Part
	for _, c := range x.blocked {
		c.seen = len(c.queue)
		for _, frame := range c.queue {
			queued = append(queued, queue.Part{Run: frame[x.header:]})
		}
		if c.over != nil {
			queued = c.over.Capture(queued)
		}
	}
	return queued
}

// SendBarrier ends the epoch on every channel, ahead of queued output, and starts recording
// incoming messages.
func (x *Exchange) SendBarrier(barrier wire.Barrier) {
	x.barrier = barrier
	if x.mesh != nil {
		x.recorded[allTasks] = nil
		x.mesh.taskSealed(barrier)
		return
	}
	for task, c := range x.channels {
		if task != x.id {
			x.recorded[task] = nil
			c.inbox.Put(wire.AppendBarrier(nil, uint16(x.id), uint16(task), x.attempt, barrier))
		}
	}
}

// StopRecording returns the in-flight messages that a barrier has followed. Call it with the
// sender of that barrier.
func (x *Exchange) StopRecording(from int) [][]byte {
	recorded := x.recorded[from]
	delete(x.recorded, from)
	return recorded
}

// Recording reports whether the task still waits for a barrier.
func (x *Exchange) Recording() bool { return len(x.recorded) > 0 }
