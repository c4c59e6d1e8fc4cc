package exchange

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
)

// newExchange returns an unconnected exchange of attempt 1 whose spiller does not run.
func newExchange(task, tasks, memory int) *Exchange {
	store := queue.NewStore(queue.NewSpiller(nil, nil, nil), queue.NewLimits(memory, 0), task, tasks, functions.DefaultKeyGroups, nil)
	return New(Config{Task: task, Tasks: tasks, Groups: functions.DefaultKeyGroups, Attempt: 1, Queue: queue.New(store), Store: store})
}

func connectedPair() (a, b *Exchange) {
	a, b = newExchange(0, 2, 0), newExchange(1, 2, 0)
	a.Connect(1, wire.NewInbox[[]byte](nil))
	b.Connect(0, wire.NewInbox[[]byte](nil))
	return a, b
}

// transfer delivers the frames in flight and returns the bytes recorded before a barrier.
func transfer(t *testing.T, from, to *Exchange) (recorded int) {
	t.Helper()
	for _, b := range from.channels[to.id].inbox.Take(nil) {
		frame, ok, err := to.Parse(b)
		if !ok {
			t.Fatalf("frame dropped, error %v", err)
		}
		if frame.Kind == wire.FrameBarrier {
			recorded += queueBytes(to.StopRecording(from.id))
		} else if err := to.Receive(&frame, b); err != nil {
			t.Fatal(err)
		}
	}
	return recorded
}

func TestEveryMessageIsInExactlyOneSnapshot(t *testing.T) {
	a, b := connectedPair()
	m, sent := functions.Message{Key: []byte("key"), Value: make([]byte, 100)}, 0
	for ; sent < 2*fullWindow(); sent += m.Size() {
		a.Send(1, &m)
	}
	a.Flush()
	unsent := 0
	for _, part := range a.Capture() {
		unsent += len(part.Run)
	}
	a.SendBarrier(wire.Barrier{Trigger: 1})
	b.SendBarrier(wire.Barrier{Trigger: 1})
	if recorded := transfer(t, a, b); unsent == 0 || recorded+unsent != sent || b.Recording() {
		t.Errorf("%d bytes recorded and %d unsent, want %d in total", recorded, unsent, sent)
	}
	for range 3 {
		transfer(t, b, a)
		transfer(t, a, b)
	}
	if b.queue.Bytes() != sent || a.QueuedBytes() != 0 {
		t.Errorf("%d of %d bytes arrived after credit returned", b.queue.Bytes(), sent)
	}
}

func TestFramesOfAnotherAttemptAreDropped(t *testing.T) {
	_, b := connectedPair()
	frame := functions.AppendMessage(wire.AppendFrame(nil, wire.FrameData, 0, 1, 2), &functions.Message{Key: []byte("key")})
	if _, ok, err := b.Parse(frame); ok || err != nil || b.queue.Bytes() > 0 {
		t.Errorf("accepted: %v, error %v, %d bytes queued", ok, err, b.queue.Bytes())
	}
}

func TestBlockedChannelsGatherOutputBeforeItIsMovedToDisk(t *testing.T) {
	const tasks, memory, turns = 16, 64 << 10, 2000
	x := newExchange(0, tasks, memory)
	sent := 0
	for range turns {
		for to := range tasks {
			message := functions.Message{Key: []byte("key"), Value: make([]byte, 100)}
			x.Send(to, &message)
			sent += message.Size()
		}
		x.Flush()
		x.Spill()
		// Each channel keeps a fourth of the memory, and may gather a fourth of that.
		if held, most := x.queued-x.spilled, tasks*(memory/4+memory/16+1000); held > most {
			t.Fatalf("%d bytes are in memory, want %d at most", held, most)
		}
	}
	files := len(slices.DeleteFunc(x.Capture(), func(p queue.Part) bool { return !p.Spilled() }))
	if least := memory / 16; x.spilled < sent/2 || files > tasks+x.spilled/least {
		t.Errorf("%d bytes of %d are in %d files, want %d in each", x.spilled, sent, files, least)
	}
}

func TestPeersGetNoCreditWhileParkedMessagesRunBack(t *testing.T) {
	_, x := connectedPair()
	message := functions.Message{Key: []byte("hot"), Value: make([]byte, 1<<20)}
	x.queue.Park(&message, 1)
	for x.queue.ParkedBytes() <= queue.ParkedLimit {
		x.queue.ParkIfBlocked(&message)
	}
	x.queue.Release(1)
	for x.queue.Bytes() > 4<<20 {
		if more, err := x.queue.Next(&message); err != nil || !more {
			t.Fatal(more, err)
		}
		if !x.queue.ParkIfBlocked(&message) { // the first fails again
			x.queue.Park(&message, 1000)
		}
	}
	x.channels[0].owed = fullWindow()
	if x.grant(x.channels[0]); x.channels[0].owed == 0 || x.queue.Released() == 0 {
		t.Errorf("credit was given with %d bytes parked and %d on their way back", x.queue.ParkedBytes(), x.queue.Released())
	}
}
