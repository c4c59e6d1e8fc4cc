// Package exchange carries messages and checkpoint barriers between the tasks of a job.
//
// Each pair of tasks that communicate has a FIFO channel with credit-based flow control. Output
// without credit waits at the sender, on disk if necessary. Barriers overtake that output, as in
// Flink's unaligned checkpoints: the sender's snapshot holds the unsent messages, and the receiver's
// snapshot holds those that were sent before the sender's seal and arrive after its own.
//
// A [Mesh] multiplexes the channels onto one trunk per pair of processes. An attempt that includes
// an older release has no Mesh, and sends a barrier on every channel instead.
package exchange

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/buffers"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

const (
	// frameBytes is the size at which a frame is closed; larger frames save nothing.
	frameBytes = 32 << 10
	// queuedLimit is the amount of output without credit at which a task applies backpressure.
	queuedLimit = 16 << 20
)

// Config identifies a task and connects its Exchange to its queue.
type Config struct {
	Task, Tasks, Groups int
	Attempt             uint64
	Queue               *queue.Queue // receives incoming and local messages
	Store               *queue.Store // holds spilled output
}

// Exchange is one task's end of its channels. It belongs to the task's goroutine. The cost of a
// turn or a seal depends only on the channels that have work.
type Exchange struct {
	id, tasks, groups int
	attempt           uint64
	queue             *queue.Queue
	store             *queue.Store
	mesh              *Mesh // optional
	header            int   // offset of the messages in a data frame

	channels []*channel // by the other task; nil until first used
	open     []*channel // those that may have an open frame
	blocked  []*channel // those with output that waits for credit, in task order
	spilling int        // number of channels with an overflow
	queued   int        // bytes of output that wait for credit
	spilled  int        // the part of queued that is in segments
	budget

	barrier wire.Barrier // the last one that this task has passed
	// recorded has a key for each sender of a barrier that is still awaited. The values are the
	// in-flight messages of the sealed epoch.
	recorded map[int][][]byte
}

// channel is the state of both directions between this task and another.
type channel struct {
	task  int
	inbox *wire.Inbox[[]byte] // takes the frames for task

	frame    []byte          // the frame being filled; empty or starting with its header
	last     int             // size of the previous frame, as a hint for the next
	queue    [][]byte        // closed frames that wait for credit
	seen     int             // number of leading frames in queue that a snapshot may still read
	demanded int             // number of leading frames in queue that were announced in a demand
	over     *queue.Overflow // messages that follow queue, without frame headers
	credit   int

	owed   int // credit not yet returned to task; negative if it has a loan
	wanted int // bytes that task has announced and that have not arrived

	open, blocked, owing, borrowing bool // membership of the lists of the same names
}

// New returns an Exchange without credit. Call Join once, or Connect for every task.
func New(c Config) *Exchange {
	return &Exchange{
		id: c.Task, tasks: c.Tasks, groups: c.Groups, attempt: c.Attempt, queue: c.Queue, store: c.Store,
		header: wire.FrameHeader, channels: make([]*channel, c.Tasks), budget: budget{window: fullWindow()},
		recorded: map[int][][]byte{},
	}
}

// Join connects the task to all others through its worker's mesh.
func (x *Exchange) Join(mesh *Mesh) {
	x.mesh, x.header, x.window = mesh, wire.StampedHeader, sharedWindow(x.tasks)
}

// Connect sets the inbox that receives the frames for task to, in an attempt without a Mesh.
func (x *Exchange) Connect(to int, inbox *wire.Inbox[[]byte]) {
	x.channels[to] = &channel{task: to, inbox: inbox, credit: x.window}
}

func (x *Exchange) channel(task int) *channel {
	c := x.channels[task]
	if c == nil {
		c = &channel{task: task}
		if x.mesh != nil {
			c.inbox, c.credit = x.mesh.routes[task], x.window
		}
		x.channels[task] = c
	}
	return c
}

// QueuedBytes returns the size of the output that waits for credit.
func (x *Exchange) QueuedBytes() int { return x.queued }

// Congested reports whether so much output waits for credit that the task must stop taking input.
func (x *Exchange) Congested() bool { return x.queued >= queuedLimit }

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
	c := x.channel(to)
	if size := message.Size(); cap(c.frame)-len(c.frame) < size {
		x.makeRoom(c, size)
	}
	c.frame = functions.AppendMessage(c.frame, message)
	if len(c.frame) >= planted.Limit(frameBytes, 256) {
		x.closeFrame(c)
	}
}

// makeRoom opens a frame with room for size bytes. Frames double up to frameBytes as they fill, so
// quiet channels use little memory.
func (x *Exchange) makeRoom(c *channel, size int) {
	room := c.last
	if len(c.frame) > 0 {
		room = 2 * cap(c.frame)
		x.closeFrame(c)
	}
	c.frame = x.newFrame(c, max(min(room, frameBytes), x.header+size))
	if !c.open {
		c.open, x.open = true, append(x.open, c)
	}
}

// newFrame returns the header of a data frame in a buffer of at least size bytes.
func (x *Exchange) newFrame(c *channel, size int) []byte {
	kind := wire.FrameData
	if x.mesh != nil {
		kind = wire.FrameStamped
	}
	return wire.AppendFrame(buffers.Take(size), kind, uint16(x.id), uint16(c.task), x.attempt)[:x.header]
}

func (x *Exchange) closeFrame(c *channel) {
	if len(c.frame) == 0 {
		return
	}
	frame, run, last := c.frame, c.frame[x.header:], len(c.queue)-1
	c.frame, c.last = nil, len(frame)
	switch {
	case c.over != nil:
		c.over.Append(run)
		x.queued += len(run)
	case x.mesh != nil && last >= max(c.seen, c.demanded) && len(c.queue[last])+len(run) <= buffers.MinBytes:
		// A wide job has tiny frames, which would each hold a whole buffer while they wait.
		c.queue[last] = append(c.queue[last], run...)
		x.queued += len(run)
		buffers.Put(frame)
	default:
		c.queue = append(c.queue, frame)
		x.queued += len(frame)
		x.drain(c)
	}
}

// drain sends queued frames while credit lasts. The receiver then owns their memory.
func (x *Exchange) drain(c *channel) {
	for len(c.queue) > 0 && x.covers(c.credit, c.queue[0]) {
		frame := c.queue[0]
		c.queue[0] = nil
		c.queue = c.queue[1:]
		if c.seen > 0 {
			frame = append(buffers.Take(len(frame)), frame...)
			c.seen--
		}
		if x.mesh != nil {
			wire.Stamp(frame, x.barrier)
		}
		c.demanded = max(c.demanded-1, 0)
		c.credit -= len(frame)
		x.queued -= len(frame)
		c.inbox.Put(frame)
	}
	x.demand(c)
	x.setBlocked(c, len(c.queue) > 0 || c.over != nil)
}

func (x *Exchange) setBlocked(c *channel, blocked bool) {
	if c.blocked == blocked {
		return
	}
	at, _ := slices.BinarySearchFunc(x.blocked, c, func(a, b *channel) int { return a.task - b.task })
	if c.blocked = blocked; blocked {
		x.blocked = slices.Insert(x.blocked, at, c)
	} else {
		x.blocked = slices.Delete(x.blocked, at, at+1)
	}
}

// Flush closes all open frames and sends them if credit allows.
func (x *Exchange) Flush() {
	for _, c := range x.open {
		c.open = false
		x.closeFrame(c)
	}
	x.open = x.open[:0]
}

// Parse returns a view of a frame. It returns false for a frame of another attempt or task, which
// must be dropped.
func (x *Exchange) Parse(b []byte) (frame wire.Frame, ok bool, err error) {
	if frame, err = wire.ParseFrame(b); err != nil || frame.Attempt != x.attempt {
		return frame, false, err
	}
	if x.mesh != nil && frame.Kind == wire.FrameBarrier {
		return frame, true, nil
	}
	return frame, int(frame.To) == x.id && int(frame.From) < x.tasks, nil
}

// Receive handles a frame other than a barrier, and takes ownership of its bytes b. If the frame
// is stamped with a new barrier, the task must seal first.
func (x *Exchange) Receive(frame *wire.Frame, b []byte) error {
	c := x.channel(int(frame.From))
	switch frame.Kind {
	case wire.FrameCredit:
		c.credit += frame.Credit()
		x.drain(c)
	case wire.FrameDemand:
		x.receiveDemand(c, frame.Credit())
	case wire.FrameData:
		x.enqueue(b, frame.Payload, c.task, true)
		return x.charge(c, b)
	case wire.FrameStamped:
		x.enqueue(b, b[wire.StampedHeader:], allTasks, frame.Barrier().Trigger < x.barrier.Trigger)
		return x.charge(c, b)
	}
	return nil
}

// enqueue queues a run of messages, which is a view of b. It also records the run if that may
// belong to the sealed epoch, and the barrier of sender has not arrived.
func (x *Exchange) enqueue(b, run []byte, sender int, sealedEpoch bool) {
	x.queue.AppendEncoded(run)
	if runs, awaited := x.recorded[sender]; awaited && sealedEpoch {
		x.recorded[sender] = append(runs, run)
	} else {
		x.queue.Own(b)
	}
}
