package exchange

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// A channel collects at least 1/tailShare of its memory before it writes another segment. Otherwise
// each blocked channel would write a tiny file on every turn.
const tailShare = 4

// SpilledBytes returns the size of the output in segments.
func (x *Exchange) SpilledBytes() int { return x.spilled }

// LastSpilled returns the target function of a recently spilled message, if there is one.
func (x *Exchange) LastSpilled() (function uint16, ok bool) {
	for i := range x.out {
		if function, ok = x.out[i].over.LastTarget(); ok {
			break
		}
	}
	return function, ok
}

// Spill moves excess output to segments and brings back the output that is needed next. It reports
// whether any came back.
func (x *Exchange) Spill() (progress bool) {
	over := x.overMemory()
	for to := range x.out {
		if over || x.out[to].over != nil {
			x.spill(to)
			progress = x.refill(to) || progress
		}
	}
	return progress
}

func (x *Exchange) overMemory() bool { return x.queued-x.spilled > x.store.Limits().Memory }

func (x *Exchange) spill(to int) {
	out, limits := &x.out[to], x.store.Limits()
	switch {
	case out.over == nil:
		if x.overMemory() {
			x.shedQueue(out, to)
		}
	case out.over.TailBytes() >= limits.Segment, x.overMemory() && out.over.TailBytes() > limits.Channel/tailShare:
		x.spilled += x.store.Flush(out.over, to)
	}
}

// refill moves spilled output back to a channel's queue, and reports whether it took a segment.
func (x *Exchange) refill(to int) (progress bool) {
	out := &x.out[to]
	for out.over != nil && queueBytes(out.queue) < x.store.Limits().Channel {
		if tail, drained := out.over.Drained(); drained {
			out.over = nil
			x.requeue(out, to, tail)
			break
		}
		runs, size, ok := x.store.Take(out.over)
		if !ok {
			break
		}
		progress = true
		x.queued += queueBytes(runs) - size
		x.spilled -= size
		x.requeue(out, to, runs)
	}
	return progress
}

func queueBytes(frames [][]byte) (sum int) {
	for _, frame := range frames {
		sum += len(frame)
	}
	return sum
}

// shedQueue spills a channel's newer frames, without their headers.
func (x *Exchange) shedQueue(out *outbound, to int) {
	at, kept := 0, 0
	for at < len(out.queue) && kept < x.store.Limits().Channel {
		kept += len(out.queue[at])
		at++
	}
	if at == len(out.queue) {
		return
	}
	out.over = &queue.Overflow{}
	for _, frame := range out.queue[at:] {
		out.over.Append(frame[wire.FrameHeader:])
		x.queued -= wire.FrameHeader
	}
	clear(out.queue[at:])
	out.queue = out.queue[:at]
	x.spilled += x.store.Flush(out.over, to)
}

// requeue splits runs into frames and appends them to the channel's queue.
func (x *Exchange) requeue(out *outbound, to int, runs [][]byte) {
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
			frame := wire.AppendFrame(buffers.Take(wire.FrameHeader+end), wire.FrameData, uint16(x.id), uint16(to), x.attempt)
			out.queue = append(out.queue, append(frame, run[:end]...))
			x.queued += wire.FrameHeader + end
			run = run[end:]
		}
	}
	x.drain(out)
}
