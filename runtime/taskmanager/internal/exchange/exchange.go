// Package exchange carries messages and checkpoint barriers between the tasks of a job.
//
// Each pair of tasks has a FIFO channel with credit-based flow control. Output without credit waits
// at the sender, on disk if necessary. Barriers overtake that output, as in Flink's unaligned
// checkpoints: the sender's snapshot holds the unsent messages, and the receiver's snapshot holds
// those that arrive between its own seal and the sender's barrier.
package exchange

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

const (
	// frameBytes is the size at which a frame is closed; larger frames save nothing.
	frameBytes = 32 << 10
	// queuedLimit is the amount of output without credit at which a task applies backpressure.
	queuedLimit = 16 << 20
)

// Window returns a channel's initial credit in bytes. Simulation builds use a small window.
func Window() int { return planted.Limit(wire.Window, 300) }

// Config identifies a task and connects its Exchange to its queue.
type Config struct {
	Task, Tasks, Groups int
	Attempt             uint64
	Queue               *queue.Queue // receives incoming and local messages
	Store               *queue.Store // holds spilled output
}

// Exchange is one task's end of its channels. It belongs to the task's goroutine.
type Exchange struct {
	id, tasks, groups int
	attempt           uint64
	queue             *queue.Queue
	store             *queue.Store

	in      []inbound  // by sending task
	out     []outbound // by receiving task
	queued  int        // bytes of output that wait for credit
	spilled int        // the part of queued that is in segments
}

// New returns an Exchange whose channels have no credit until they are connected.
func New(c Config) *Exchange {
	return &Exchange{
		id: c.Task, tasks: c.Tasks, groups: c.Groups, attempt: c.Attempt, queue: c.Queue, store: c.Store,
		in: make([]inbound, c.Tasks), out: make([]outbound, c.Tasks),
	}
}

// Connect sets the inbox that receives the frames for task to.
func (x *Exchange) Connect(to int, inbox *wire.Inbox[[]byte]) {
	x.out[to].inbox, x.out[to].credit = inbox, Window()
}

// QueuedBytes returns the size of the output that waits for credit.
func (x *Exchange) QueuedBytes() int { return x.queued }

// Congested reports whether so much output waits for credit that the task must stop taking input.
func (x *Exchange) Congested() bool { return x.queued >= queuedLimit }

// outbound is the sending half of a channel to one other task.
type outbound struct {
	inbox  *wire.Inbox[[]byte]
	frame  []byte          // the frame being filled; empty or starting with its header
	last   int             // size of the previous frame, as a hint for the next
	queue  [][]byte        // closed frames that wait for credit
	seen   int             // number of leading frames in queue that a snapshot may still read
	over   *queue.Overflow // messages that follow queue, without frame headers
	credit int
}

// inbound is the receiving half of a channel from one other task.
type inbound struct {
	recording bool     // between our seal and the sender's barrier
	recorded  [][]byte // in-flight messages of the sealed epoch
	owed      int      // credit not yet returned
}

// Route sends m to the task that owns its key, and reports whether that is another task.
func (x *Exchange) Route(m *functions.Message) (remote bool) {
	owner := functions.Owner(functions.GroupOf(functions.Hash(m.Key), x.groups), x.groups, x.tasks)
	if owner == x.id {
		x.queue.Append(m)
		return false
	}
	x.Send(owner, m)
	return true
}

// Send copies a message into the open frame for another task.
func (x *Exchange) Send(to int, message *functions.Message) {
	out := &x.out[to]
	if size := message.Size(); cap(out.frame)-len(out.frame) < size {
		x.makeRoom(to, size)
	}
	out.frame = functions.AppendMessage(out.frame, message)
	if len(out.frame) >= planted.Limit(frameBytes, 256) {
		x.closeFrame(out)
	}
}

// makeRoom opens a frame with room for size bytes. Frames double up to frameBytes as they fill, so
// quiet channels use little memory.
func (x *Exchange) makeRoom(to, size int) {
	out := &x.out[to]
	room := out.last
	if len(out.frame) > 0 {
		room = 2 * cap(out.frame)
		x.closeFrame(out)
	}
	room = max(min(room, frameBytes), wire.FrameHeader+size)
	out.frame = wire.AppendFrame(buffers.Take(room), wire.FrameData, uint16(x.id), uint16(to), x.attempt)
}

func (x *Exchange) closeFrame(out *outbound) {
	if len(out.frame) == 0 {
		return
	}
	out.last = len(out.frame)
	if out.over != nil {
		out.over.Append(out.frame[wire.FrameHeader:])
		x.queued += len(out.frame) - wire.FrameHeader
		out.frame = nil
		return
	}
	out.queue = append(out.queue, out.frame)
	x.queued += len(out.frame)
	out.frame = nil
	x.drain(out)
}

// drain sends queued frames while credit lasts. The receiver then owns their memory.
func (x *Exchange) drain(out *outbound) {
	for len(out.queue) > 0 && out.credit > 0 {
		frame := out.queue[0]
		out.queue[0] = nil
		out.queue = out.queue[1:]
		if out.seen > 0 {
			frame = append(buffers.Take(len(frame)), frame...)
			out.seen--
		}
		out.credit -= len(frame)
		x.queued -= len(frame)
		out.inbox.Put(frame)
	}
}

// Flush closes all open frames and sends them if credit allows.
func (x *Exchange) Flush() {
	for i := range x.out {
		x.closeFrame(&x.out[i])
	}
}

// Receive handles a data or credit frame and takes ownership of b. The caller handles barriers. It
// returns false for a frame of another attempt or task, which is dropped.
func (x *Exchange) Receive(b []byte) (frame wire.Frame, ok bool, err error) {
	if frame, err = wire.ParseFrame(b); err != nil {
		return frame, false, err
	}
	if frame.Attempt != x.attempt || int(frame.To) != x.id || int(frame.From) >= len(x.in) {
		return frame, false, nil
	}
	switch frame.Kind {
	case wire.FrameData:
		x.receiveData(&frame, b)
	case wire.FrameCredit:
		out := &x.out[frame.From]
		out.credit += frame.Credit()
		x.drain(out)
	}
	return frame, true, nil
}

// receiveData queues the messages of a frame, which is a view of b.
func (x *Exchange) receiveData(frame *wire.Frame, b []byte) {
	in := &x.in[frame.From]
	x.queue.AppendEncoded(frame.Payload)
	if in.recording {
		in.recorded = append(in.recorded, frame.Payload)
	} else {
		x.queue.Own(b)
	}
	in.owed += len(b)
	x.grant(int(frame.From))
}

// GrantCredit returns the credit that was withheld while the queue was congested.
func (x *Exchange) GrantCredit() {
	for from := range x.in {
		if from != x.id {
			x.grant(from)
		}
	}
}

// grant returns credit to a sender, at least a quarter of the window at a time.
func (x *Exchange) grant(from int) {
	in := &x.in[from]
	if in.owed < Window()/4 || x.queue.Congested() {
		return
	}
	x.out[from].inbox.Put(wire.AppendCredit(nil, uint16(x.id), uint16(from), x.attempt, in.owed))
	in.owed = 0
}
