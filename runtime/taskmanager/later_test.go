package taskmanager

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
)

func TestAlarmsOfReplacedMessagesDoNotGather(t *testing.T) {
	t.Run("DueLaterEachTime", func(t *testing.T) { replaceDelayed(t, func(int64) int64 { return 3_600_000 }) })
	t.Run("DueAtOneTime", func(t *testing.T) { replaceDelayed(t, func(passed int64) int64 { return 3_600_000 - passed }) })
}

// replaceDelayed delays messages again and again, by what delay says when some ms have passed.
func replaceDelayed(t *testing.T, delay func(passed int64) int64) {
	task := benchTask(t, functions.ExactlyOnce)
	const keys, rounds = 200, 200
	op := &abi.Op{Kind: abi.Later, Topic: []byte("close")}
	for round := range rounds {
		task.scope.Now++
		op.Delay = delay(int64(round))
		for i := range keys {
			key := strconv.AppendInt(nil, int64(i), 10)
			task.delay(&functions.Message{Key: key, SenderKey: key}, op)
			if round%2 == 0 {
				task.cancelDelayed(0, key, op.Topic)
				task.delay(&functions.Message{Key: key, SenderKey: key}, op)
			}
		}
		writeDelayed(t, task)
		for range task.scope.Groups {
			turnDue(t, task)
		}
		if task.timers.Len() > timers.PruneThreshold+3*keys {
			t.Fatalf("%d alarms for %d messages after %d rounds", task.timers.Len(), keys, round+1)
		}
	}
	task.scope.Now += op.Delay
	came := map[string]int{}
	for task.timers.Len() > 0 {
		for _, m := range turnDue(t, task) {
			came[string(m.Key)]++
		}
	}
	for key, n := range came {
		if n != 1 {
			t.Errorf("%s came %d times", key, n)
		}
	}
	if len(came) != keys {
		t.Errorf("%d messages came, want %d", len(came), keys)
	}
}

func TestAlarmsDoNotGatherWhileTimersRing(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	send := func(key string, delay int64) {
		task.delay(&functions.Message{Key: []byte(key), SenderKey: []byte(key)}, &abi.Op{Kind: abi.Later, Topic: []byte("t"), Delay: delay})
	}
	for range 2 * timers.PruneThreshold { // each in the place of the one before
		task.scope.Now++
		send("again", 3_600_000)
	}
	for range 2 * task.scope.Groups {
		send("soon", 1)
		writeDelayed(t, task)
		task.scope.Now++
		if sent := turnDue(t, task); len(sent) != 1 {
			t.Fatalf("%d messages came, want one", len(sent))
		}
	}
	if task.timers.Len() > 2 {
		t.Errorf("%d alarms for 1 message", task.timers.Len())
	}
}

func TestAClockThatIsSetChangesWhenMessagesComeAndNotWhich(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	began := task.scope.Now
	for i := range 100 {
		key := strconv.AppendInt(nil, int64(i), 10)
		task.delay(&functions.Message{Key: key, SenderKey: key}, &abi.Op{Kind: abi.Later, Delay: int64(1 + i)})
	}
	writeDelayed(t, task)
	came := 0
	for _, step := range []struct {
		clock int64 // since began
		want  int
	}{{50, 50}, {-1_000_000_000, 50}, {49, 50}, {51, 51}, {1_000_000_000, 100}} {
		task.scope.Now = began + step.clock
		for range task.scope.Groups {
			for _, m := range turnDue(t, task) {
				if string(m.Key) != strconv.Itoa(came) {
					t.Errorf("%s came as number %d", m.Key, came)
				}
				came++
			}
		}
		if wait := task.wait(); came != step.want || wait < 0 || wait > timers.MaxWait && came < 100 {
			t.Errorf("at %d ms: %d came, want %d; the next look at the clock is in %v", step.clock, came, step.want, wait)
		}
	}
}

func TestTimersThatAreLateDoNotFillTheMailbox(t *testing.T) {
	for _, size := range []int{1, 2 << 10} {
		t.Run(fmt.Sprint(size, " bytes each"), func(t *testing.T) {
			task := relayTask(t)
			const count = 10_000
			for i := range count {
				key := strconv.AppendInt(nil, int64(i), 10)
				task.delay(&functions.Message{Key: key, SenderKey: key, Value: make([]byte, size)}, &abi.Op{Kind: abi.Later, Topic: []byte("t"), Delay: 1})
			}
			writeDelayed(t, task)
			task.scope.Now += 10 * lateMillis
			for task.timers.Due() != timers.Never || task.queue.Bytes() > 0 {
				if err := task.process(); err != nil {
					t.Fatal(err)
				}
				if task.queue.Bytes() > queue.IngressLimit+queue.IngressLimit/8 {
					t.Fatalf("%d bytes of messages wait, and %d timers", task.queue.Bytes(), task.timers.Len())
				}
			}
			if n := task.scope.Stats.Invocations.Load(); n != 3*count {
				t.Errorf("%d invocations of %d timers", n, count)
			}
		})
	}
}

// turnDue is the part of a turn that sends what is due, and what it sent: timers, and then what is in the mailbox.
func turnDue(t testing.TB, task *testTask) (sent []functions.Message) {
	t.Helper()
	task.executor.Reset()
	if err := task.sendDue(); err != nil {
		t.Fatal(err)
	}
	for i := range task.scope.Plan.Modules {
		b := task.executor.Batch(i)
		sent = append(sent, b.Messages[:b.Len]...)
	}
	for {
		var m functions.Message
		more, err := task.queue.Next(&m)
		if err != nil {
			t.Fatal(err)
		}
		if !more {
			return sent
		}
		sent = append(sent, m)
	}
}
