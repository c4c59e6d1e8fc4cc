package taskmanager

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// twinTokens are two under which the timers of an address have the same tag. It takes some 80,000 tries.
func twinTokens(tags *memory.Backend, address string) (one, other string) {
	seen := map[uint32]string{}
	for i := 0; ; i++ {
		d := timers.Delayed{Message: functions.Message{SenderKey: []byte(address)}, Token: strconv.AppendInt(nil, int64(i), 10)}
		tag, _ := tags.Tag(d.AppendKey(nil))
		if first, ok := seen[tag]; ok {
			return first, string(d.Token)
		}
		seen[tag] = string(d.Token)
	}
}

func TestTimersWithTheSameTagComeOnceEachAndOnTime(t *testing.T) {
	one, other := twinTokens(memory.New(memory.Config{}), "ann")
	for _, test := range []struct {
		name          string
		delay         int64 // of the other one
		cancel, prune bool
		want          []string
	}{
		{name: "DueApart", delay: 20, want: []string{"one at 10", "other at 20"}},
		{name: "DueAtOnce", delay: 10, want: []string{"one at 10", "other at 10"}},
		{name: "DueApartAndPruned", delay: 20, prune: true, want: []string{"one at 10", "other at 20"}},
		{name: "DueAtOnceAndPruned", delay: 10, prune: true, want: []string{"one at 10", "other at 10"}},
		{name: "OneIsCanceled", delay: 20, cancel: true, want: []string{"other at 20"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			task, ann := benchTask(t, functions.ExactlyOnce), []byte("ann")
			task.delay(&functions.Message{Key: ann, SenderKey: ann, Value: []byte("one")}, &abi.Op{Kind: abi.Later, Topic: []byte(one), Delay: 10})
			task.delay(&functions.Message{Key: ann, SenderKey: ann, Value: []byte("other")}, &abi.Op{Kind: abi.Later, Topic: []byte(other), Delay: test.delay})
			if test.cancel {
				task.cancelDelayed(0, ann, []byte(one))
			}
			writeDelayed(t, task)
			if test.prune {
				forcePrune(t, task)
			}
			var came []string
			for ms := 1; ms <= 30; ms++ {
				for task.scope.Now++; task.timers.Due() <= task.scope.Now; {
					for _, m := range turnDue(t, task) {
						came = append(came, fmt.Sprintf("%s at %d", m.Value, ms))
					}
				}
			}
			if slices.Sort(came); !slices.Equal(came, test.want) {
				t.Errorf("%q came, want %q", came, test.want)
			}
		})
	}
}

// untagged is a backend that finds entries by their keys only.
type untagged struct{ statestore.Backend }

func TestMessagesWithAndWithoutTokensComeInTheirOrder(t *testing.T) {
	for _, tags := range []bool{true, false} {
		t.Run(fmt.Sprint("tags=", tags), func(t *testing.T) {
			task := benchTask(t, functions.ExactlyOnce)
			if !tags {
				*task.timers = *timers.New(0, task.scope.Groups, untagged{task.state})
			}
			const messages = 3000
			var came, want []string
			for i := range messages {
				due := i * 7 % messages
				m := functions.Message{Key: []byte("bob"), SenderKey: []byte{byte(i % 5)}, Value: []byte(strconv.Itoa(due))}
				token := []byte(strconv.Itoa(i))
				if i%3 == 0 {
					token = nil
				}
				task.delay(&m, &abi.Op{Kind: abi.Later, Topic: token, Delay: int64(1 + due)})
				want = append(want, strconv.Itoa(i))
			}
			writeDelayed(t, task)
			for task.scope.Now += messages; task.timers.Len() > 0; {
				for _, m := range turnDue(t, task) {
					came = append(came, string(m.Value))
				}
			}
			if !slices.Equal(came, want) {
				t.Errorf("%d of %d came, or out of order", len(came), len(want))
			}
		})
	}
}

func TestATaskAtRestGivesBackWhatItsTimersHaveLeft(t *testing.T) {
	const count = 200_000
	task := benchTask(t, functions.ExactlyOnce)
	task.ingress.Sources = nil
	for _, cancel := range []bool{false, true} {
		for i := range count {
			if key := numberedKey(i); cancel {
				task.cancelDelayed(0, key, []byte("close"))
			} else {
				task.delay(&functions.Message{Key: key, SenderKey: key}, &abi.Op{Kind: abi.Later, Topic: []byte("close"), Delay: abi.MaxDelay})
			}
			writeDelayed(t, task)
		}
		task.state.Seal().Release()
	}
	before := task.state.Stats().Bytes
	task.commands.Put(command{rest: true})
	if err := task.turn(); err != nil || task.state.Stats().Bytes >= before {
		t.Errorf("%d of %d bytes stay, error %v", task.state.Stats().Bytes, before, err)
	}
}

// forcePrune adds enough stale alarms to start a pruning pass, and completes the pass.
func forcePrune(t *testing.T, task *testTask) {
	t.Helper()
	live := task.timers.Len()
	task.timers.Requeue(slices.Repeat([]timers.Alarm{{Due: abi.MaxDelay, Name: []byte("stale")}}, timers.PruneThreshold))
	for range task.scope.Groups {
		turnDue(t, task)
	}
	if task.timers.Len() > live {
		t.Fatalf("%d alarms after pruning, want at most %d", task.timers.Len(), live)
	}
}
