package exchange

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// meshOf returns the tasks of one process.
func meshOf(tasks int) (all []*Exchange) {
	var inboxes []*wire.Inbox[[]byte]
	for task := range tasks {
		all, inboxes = append(all, newExchange(task, tasks, 0)), append(inboxes, wire.NewInbox[[]byte](nil))
	}
	mesh := NewMesh(1, make([]wire.Place, tasks), inboxes, func(_, _ int, inbox *wire.Inbox[[]byte]) *wire.Inbox[[]byte] { return inbox })
	for _, x := range all {
		x.Join(mesh)
	}
	return all
}

// settle gives the tasks turns until none receives a frame.
func settle(tasks []*Exchange) error {
	for idle := 0; idle < 2; idle++ {
		for _, x := range tasks {
			for _, b := range x.mesh.inboxes[x.id].Take(nil) {
				idle = 0
				frame, _, _ := x.Parse(b)
				if err := x.Receive(&frame, b); err != nil {
					return err
				}
			}
			x.Flush()
			x.GrantCredit()
		}
	}
	return nil
}

// consume empties the first task's queue until nothing more arrives. It returns the senders of the
// messages, and the queue's largest size.
func consume(t *testing.T, tasks []*Exchange) (senders []byte, peak int) {
	t.Helper()
	for q := tasks[0].queue; ; q.Recycle() {
		if err := settle(tasks); err != nil {
			t.Fatal(err)
		}
		if q.Bytes() == 0 {
			return senders, peak
		}
		peak = max(peak, q.Bytes())
		for q.Bytes() > 0 {
			var m functions.Message
			if _, err := q.Next(&m); err != nil {
				t.Fatal(err)
			}
			senders = append(senders, m.Key[0])
		}
	}
}

func send(x *Exchange, to, count, size int) {
	m := functions.Message{Key: []byte{byte(x.id)}, Value: make([]byte, size)}
	for range count {
		x.Send(to, &m)
		x.Flush()
	}
}

func TestSendersShareABoundedBudgetFairly(t *testing.T) {
	const tasks, perSender, queueLimit = 100, 720_000, 4 << 20
	for _, size := range []int{1000, 120_000} { // below and above a window
		all := meshOf(tasks)
		for _, x := range all[1:] {
			send(x, 0, perSender/size, size)
		}
		senders, peak := consume(t, all)
		if want := (tasks - 1) * (perSender / size); len(senders) != want || all[0].lent != 0 {
			t.Fatalf("%d of %d messages arrived, and %d bytes are still lent", len(senders), want, all[0].lent)
		}
		if most := queueLimit + windowsBytes + poolBytes + wire.Window; peak > most {
			t.Errorf("size %d: the queue reached %d bytes, want at most %d", size, peak, most)
		}
		if served := slices.Compact(slices.Sorted(slices.Values(senders[:len(senders)/4]))); len(served) != tasks-1 {
			t.Errorf("size %d: the first quarter came from only %d senders", size, len(served))
		}
	}
}

func TestStalledTasksDoNotBlockOthers(t *testing.T) {
	all := meshOf(100)
	send(all[2], 0, 1, poolBytes+wire.Window) // task 2 never uses its loan
	send(all[1], 3, 100, 20_000)              // task 3 never returns credit
	send(all[1], 0, 20, 200_000)
	if senders, _ := consume(t, all[:2]); len(senders) != 20 {
		t.Errorf("%d of 20 messages passed the stalled tasks", len(senders))
	}
	if senders, _ := consume(t, all); len(senders) != 1 || all[1].QueuedBytes() != 0 {
		t.Errorf("after the stall, %d messages arrived and %d bytes wait; want 1 and 0", len(senders), all[1].QueuedBytes())
	}
}

func TestSenderCannotOverdrawSharedCredit(t *testing.T) {
	all := meshOf(100)
	all[1].channel(0).credit = wire.Window
	send(all[1], 0, 1, 200_000)
	if err := settle(all); err == nil || !strings.Contains(err.Error(), "task 1 exceeded its credit for task 0") {
		t.Errorf("got %v", err)
	}
}

func TestCheckpointTakesOneBarrierPerTaskAndNoChannel(t *testing.T) {
	all := meshOf(50)
	all[7].SendBarrier(wire.Barrier{Trigger: 1}) // aborted
	for _, x := range all {
		if len(x.mesh.inboxes[0].Take(nil)) > 0 {
			t.Fatalf("a barrier arrived before task %d sealed", x.id)
		}
		x.SendBarrier(wire.Barrier{Trigger: 2})
	}
	for _, x := range all {
		if n := len(x.mesh.inboxes[x.id].Take(nil)); n != 1 || !slices.Equal(x.channels, make([]*channel, len(all))) {
			t.Fatalf("task %d got %d frames, and has channels %v", x.id, n, x.channels)
		}
	}
}
