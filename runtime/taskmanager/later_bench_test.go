package taskmanager

import (
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/sdk/abi"
)

// BenchmarkDelayed is what the task does for delayed messages, beside calling functions: each of its keys of 16 bytes delays one to itself, as a timer is, and
// then all are sent. Keys are numbered, or are 16 random bytes, which have nothing in common. B/message is all their memory, and B/alarm the part of it that says
// when they are due.
func BenchmarkDelayed(b *testing.B) {
	for _, run := range []struct {
		name, token string
		messages    int
		key         func(int) []byte
	}{
		{"100k-without-token", "", 100_000, numberedKey}, {"100k", "close", 100_000, numberedKey},
		{"10M", "close", 10_000_000, numberedKey}, {"10M-random", "close", 10_000_000, randomKey},
	} {
		b.Run(run.name, func(b *testing.B) {
			var delaying, sending time.Duration
			for b.Loop() {
				t, began := benchTask(b, functions.ExactlyOnce), processor.Time()
				delayAll(b, t, run.messages, run.token, run.key)
				delaying += processor.Time() - began
				b.ReportMetric(float64(t.state.Stats().Bytes+int64(t.timers.Bytes()))/float64(run.messages), "B/message")
				b.ReportMetric(float64(t.timers.Bytes())/float64(run.messages), "B/alarm")
				began = processor.Time()
				sendAll(b, t)
				sending += processor.Time() - began
			}
			b.ReportMetric(float64(run.messages*b.N)/delaying.Seconds(), "delayed/cpu-s")
			b.ReportMetric(float64(run.messages*b.N)/sending.Seconds(), "sent/cpu-s")
		})
	}
}

// BenchmarkDelayedAgain is a timer that takes the place of another one, as with each event of one of a million sessions.
func BenchmarkDelayedAgain(b *testing.B) {
	t, op := benchTask(b, functions.ExactlyOnce), &abi.Op{Kind: abi.Later, Topic: []byte("close"), Delay: 1_800_000}
	for i := 1; b.Loop(); i++ {
		key := numberedKey(rand.IntN(1_000_000))
		t.delay(&functions.Message{Time: t.scope.Now, Key: key, SenderKey: key}, op)
		if i%batch.MaxMessages == 0 {
			writeDelayed(b, t)
			turnDue(b, t)
			t.scope.Now++
		}
		if i%epochMessages == 0 {
			t.state.Seal().Release()
		}
	}
}

func numberedKey(i int) []byte { return strconv.AppendInt([]byte("customer"), int64(1e7+i), 10) }

func randomKey(int) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, rand.Uint64()), rand.Uint64())
}

// writeDelayed ends a batch that has delayed messages.
func writeDelayed(b testing.TB, t *testTask) {
	if err := t.state.Write(t.writes); err != nil {
		b.Fatal(err)
	}
	t.writes = t.writes[:0]
	t.timers.Recycle()
}

// epochMessages are delayed or sent in one epoch.
const epochMessages = 64 * ingress.PollRecords

// delayAll has each key delay a message to itself, by up to an hour.
func delayAll(b *testing.B, t *testTask, messages int, token string, keyOf func(int) []byte) {
	value := []byte("1")
	for i := range messages {
		key := keyOf(i)
		m := functions.Message{Kind: functions.KindSend, Time: t.scope.Now, Key: key, SenderKey: key, Value: value}
		t.delay(&m, &abi.Op{Kind: abi.Later, Topic: []byte(token), Delay: 1 + rand.Int64N(3_600_000)})
		if len(t.writes) == batch.MaxMessages || i == messages-1 {
			writeDelayed(b, t)
		}
		if i%epochMessages == 0 {
			t.state.Seal().Release()
		}
	}
	t.state.Seal().Release()
}

// sendAll has all delayed messages be due, and takes them away as they come.
func sendAll(b *testing.B, t *testTask) {
	t.scope.Now += abi.MaxDelay
	for sealed := t.timers.Len(); t.timers.Len() > 0; {
		t.executor.Reset()
		if err := t.sendDue(); err != nil {
			b.Fatal(err)
		}
		drain(b, t)
		t.executor.Recycle()
		if sealed-t.timers.Len() >= epochMessages {
			sealed = t.timers.Len()
			t.state.Seal().Release()
		}
	}
}

// drain takes all messages off the mailbox.
func drain(b *testing.B, t *testTask) {
	var m functions.Message
	for {
		if more, err := t.queue.Next(&m); err != nil {
			b.Fatal(err)
		} else if !more {
			return
		}
	}
}
