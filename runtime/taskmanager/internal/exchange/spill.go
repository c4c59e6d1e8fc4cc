package exchange

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// A channel collects up to 1/tailShare of its memory before it writes another segment. Otherwise
// each blocked channel would write a tiny file on every turn.
const tailShare = 4

// SpilledBytes returns the size of the output in segments.
func (x *Exchange) SpilledBytes() int { return x.spilled }

// LastSpilled returns the target function of a recently spilled message, if there is one.
func (x *Exchange) LastSpilled() (function uint16, ok bool) {
	for _, out := range x.blocked {
		if function, ok = out.over.LastTarget(); ok {
			break
		}
	}
	return function, ok
}

// Spill moves excess output to segments and brings back the output that is needed next. It reports
// whether any came back.
func (x *Exchange) Spill() (progress bool) {
	over := x.overMemory()
	for i := 0; i < len(x.blocked) && (over || x.spilling > 0); {
		out := x.blocked[i]
		x.spill(out)
		progress = x.refill(out) || progress
		if out.blocked { // otherwise it has left the list
			i++
		}
	}
	return progress
}

func (x *Exchange) overMemory() bool { return x.queued-x.spilled > x.store.Limits().Memory }

// channelMemory returns the output that a spilling channel keeps in memory. The blocked channels
// share half of the task's limit.
func (x *Exchange) channelMemory() int {
	limits := x.store.Limits()
	return min(limits.Channel, max(limits.Memory/2/len(x.blocked), frameBytes))
}

func (x *Exchange) spill(out *channel) {
	limits := x.store.Limits()
	switch {
	case out.over == nil:
		if x.overMemory() {
			x.shedQueue(out)
		}
	case out.over.TailBytes() >= limits.Segment, x.overMemory() && out.over.TailBytes() > min(limits.Channel/tailShare, 2*x.channelMemory()):
		x.spilled += x.store.Flush(out.over, out.task)
	}
}

// refill moves spilled output back to a channel's queue, and reports whether it took a segment.
func (x *Exchange) refill(out *channel) (progress bool) {
	for out.over != nil && queueBytes(out.queue) < x.channelMemory() {
		if tail, drained := out.over.Drained(); drained {
			out.over = nil
			x.spilling--
			x.requeue(out, tail)
			break
		}
		runs, size, ok := x.store.Take(out.over)
		if !ok {
			break
		}
		progress = true
		x.queued += queueBytes(runs) - size
		x.spilled -= size
		x.requeue(out, runs)
	}
	return progress
}

func queueBytes(frames [][]byte) (sum int) {
	for _, frame := range frames {
		sum += len(frame)
	}
	return sum
}

// shedQueue spills a channel's newer frames, without their headers. Demanded frames stay, because
// their loan is repaid only if they arrive unchanged.
func (x *Exchange) shedQueue(out *channel) {
	at, kept := 0, 0
	for at < len(out.queue) && (kept < x.channelMemory() || at < out.demanded) {
		kept += len(out.queue[at])
		at++
	}
	if at == len(out.queue) {
		return
	}
	out.over = &queue.Overflow{}
	x.spilling++
	for _, frame := range out.queue[at:] {
		out.over.Append(frame[x.header:])
		x.queued -= x.header
	}
	clear(out.queue[at:])
	out.queue = out.queue[:at]
	x.spilled += x.store.Flush(out.over, out.task)
}

// requeue splits runs into frames and appends them to the channel's queue.
func (x *Exchange) requeue(out *channel, runs [][]byte) {
	var m functions.Message
	for _, run := range runs {
		x.queued -= len(run)
		for len(run) > 0 {
			end := 0
			for end < len(run) && end < frameBytes {
				n, err := functions.ParseMessage(run[end:], &m)
				if err != nil {
					panic(fmt.Sprintf("taskmanager: queued output of %d bytes: %v", len(run), err)) // we encoded it, and the checksum matched
				}
				end += n
			}
			frame := x.newFrame(out, x.header+end)
			out.queue = append(out.queue, append(frame, run[:end]...))
			x.queued += x.header + end
			run = run[end:]
		}
	}
	x.drain(out)
}
