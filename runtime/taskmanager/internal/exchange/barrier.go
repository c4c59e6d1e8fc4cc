package exchange

import (
	"slices"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// Capture returns the output that waits for credit. Call Flush first.
func (x *Exchange) Capture() []queue.Part {
	var queued []queue.Part
	for i := range x.out {
		x.out[i].seen = len(x.out[i].queue)
		for _, frame := range x.out[i].queue {
			queued = append(queued, queue.Part{Run: frame[wire.FrameHeader:]})
		}
		if x.out[i].over != nil {
			queued = x.out[i].over.Capture(queued)
		}
	}
	return queued
}

// SendBarrier sends a barrier on every channel, ahead of queued output, and starts recording
// incoming messages.
func (x *Exchange) SendBarrier(barrier wire.Barrier) {
	for i := range x.in {
		if i == x.id {
			continue
		}
		x.in[i].recording, x.in[i].recorded = true, nil
		x.out[i].inbox.Put(wire.AppendBarrier(nil, uint16(x.id), uint16(i), x.attempt, barrier))
	}
}

// StopRecording returns the messages received from a task since SendBarrier. Call it when that
// task's barrier arrives.
func (x *Exchange) StopRecording(from int) [][]byte {
	in := &x.in[from]
	recorded := in.recorded
	in.recording, in.recorded = false, nil
	return recorded
}

// Recording reports whether any channel still waits for its barrier.
func (x *Exchange) Recording() bool {
	return slices.ContainsFunc(x.in, func(in inbound) bool { return in.recording })
}
