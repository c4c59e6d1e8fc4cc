package queue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/buffers"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// TestFramesAndOwnMessagesShareChunks has a mailbox filled from both sides, as that of a task that others send to: the order stays,
// what a snapshot holds does not change though memory is used again, and no frame costs a chunk.
func TestFramesAndOwnMessagesShareChunks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	message := func(n int) *functions.Message {
		return &functions.Message{Sender: functions.NoSender, Key: []byte("key"), Value: strconv.AppendInt(nil, int64(n), 10)}
	}
	var m mailbox
	type held struct{ now, then []byte }
	var snapshots []held
	sent, taken, made := 0, 0, map[*byte]bool{}
	for range 20_000 {
		switch random.IntN(4) {
		case 0:
			frame := buffers.Take(0)
			for range 1 + random.IntN(3) {
				frame = functions.AppendMessage(frame, message(sent))
				sent++
			}
			m.AppendEncoded(frame)
			m.Own(frame)
		case 1:
			m.Append(message(sent))
			sent++
			last := m.chunks[len(m.chunks)-1]
			made[&last[:cap(last)][cap(last)-1]] = true
		case 2:
			m.Recycle()
		}
		if random.IntN(50) == 0 {
			for _, p := range m.capture() {
				snapshots = append(snapshots, held{p.Run, bytes.Clone(p.Run)})
			}
		}
		var got functions.Message
		for taken < sent && random.IntN(2) == 0 {
			if ok, err := m.Next(&got); !ok || err != nil || string(got.Value) != strconv.Itoa(taken) {
				t.Fatalf("message %d of %d is %q, %v %v", taken, sent, got.Value, ok, err)
			}
			taken++
		}
	}
	for i, s := range snapshots {
		if !bytes.Equal(s.now, s.then) {
			t.Fatalf("what snapshot %d holds has changed", i)
		}
	}
	if most := sent * message(0).Size() / (chunkBytes / 4); len(made) > most {
		t.Errorf("%d messages took %d chunks, want up to %d", sent, len(made), most)
	}
}

func TestParkedMessagesTakeAsMuchMemoryAsIsCounted(t *testing.T) {
	var q Queue
	m := functions.Message{Value: make([]byte, 50)}
	for n := range 1000 {
		m.Key = fmt.Append(nil, n)
		q.Park(&m, 1)
		for range n % 4 {
			q.ParkIfBlocked(&m)
		}
	}
	taken := 0
	for _, address := range q.parked.blocked {
		taken += int(unsafe.Sizeof(*address)) + len(address.name)
		for _, chunk := range address.queue.chunks {
			taken += cap(chunk)
		}
	}
	if taken > 2*q.parked.bytes {
		t.Errorf("%d bytes are taken, and %d counted", taken, q.parked.bytes)
	}
}

// drain removes all messages that are in memory and returns their values.
func drain(t *testing.T, q *Queue) (values []string) {
	t.Helper()
	for {
		var m functions.Message
		ok, err := q.Next(&m)
		if err != nil {
			t.Fatal(err)
		}
		if !ok {
			return values
		}
		values = append(values, string(m.Value))
	}
}

func TestParkedMessagesReturnInOrderBeforeNewerOnes(t *testing.T) {
	var q Queue
	message := func(key, value string) *functions.Message {
		return &functions.Message{Key: []byte(key), Value: []byte(value)}
	}
	q.Park(message("ann", "1"), 10)
	if !q.ParkIfBlocked(message("ann", "2")) || q.ParkIfBlocked(message("bob", "x")) {
		t.Fatal("want only the failed address blocked")
	}
	q.Append(message("ann", "3"))
	if q.Release(9) || !q.Release(10) {
		t.Fatal("want a release at exactly the due time")
	}
	if got := drain(t, &q); !slices.Equal(got, []string{"1", "2", "3"}) || q.ParkedBytes() != 0 {
		t.Errorf("got %v, with %d bytes still parked", got, q.ParkedBytes())
	}
}

func TestSpilledMessagesReturnInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memory = 16 << 10
		events := wire.NewInbox[*Event](nil)
		spiller := NewSpiller(&checkpoint.MemoryStorage{}, strconv.Itoa, func(error) {})
		go spiller.RunWrites(t.Context())
		go spiller.RunReads(t.Context())
		q := New(NewStore(spiller, NewLimits(memory, memory), 0, 1, 1, events.Put))
		turn := func() {
			q.Spill()
			synctest.Wait()
			for _, e := range events.Take(nil) {
				q.store.Handle(e)
			}
		}
		var got, want []string
		for i := range 3000 {
			want = append(want, strconv.Itoa(i))
			q.Append(&functions.Message{Key: []byte("key"), Value: []byte(want[i])})
			turn()
		}
		if _, exceeded := q.DiskLimit(0); !exceeded || q.Ready() > memory {
			t.Fatalf("%d of %d bytes are in memory; disk limit exceeded: %v", q.Ready(), q.Bytes(), exceeded)
		}
		for range want {
			got = append(got, drain(t, q)...)
			turn()
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %d of %d messages, or the wrong order", len(got), len(want))
		}
	})
}

// select picks at random between cancellation and work, so the test repeats.
func TestACancelledSpillerStartsNoWork(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 64 {
		s := NewSpiller(nil, nil, nil)
		s.write.Put(nil)
		s.read.Put(nil)
		err := errors.Join(s.RunWrites(ctx), s.RunReads(ctx))
		if left := len(s.write.Take(nil)) + len(s.read.Take(nil)); err != nil || left != 2 {
			t.Fatalf("%d of 2 segments are untouched, error %v", left, err)
		}
	}
}
