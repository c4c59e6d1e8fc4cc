package taskmanager

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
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
			m.add(frame)
			m.hold(frame)
		case 1:
			m.append(message(sent))
			sent++
			last := m.chunks[len(m.chunks)-1]
			made[&last[:cap(last)][cap(last)-1]] = true
		case 2:
			m.recycle()
		}
		if random.IntN(50) == 0 {
			for _, p := range m.capture() {
				snapshots = append(snapshots, held{p.run, bytes.Clone(p.run)})
			}
		}
		var got functions.Message
		for taken < sent && random.IntN(2) == 0 {
			if ok, err := m.next(&got); !ok || err != nil || string(got.Value) != strconv.Itoa(taken) {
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
