package taskmanager

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
)

// relayingModule sends two messages of a type for each that has a value, natively.
type relayingModule struct{ countingModule }

func (relayingModule) NewInvoker(func(int, []byte)) (Invoker, error) {
	return &relaying{counting{out: make([]byte, 64<<10)}}, nil
}

type relaying struct{ counting }

var relayed = abi.Op{Kind: abi.Send, Target: []byte(benchCounter.String()), Type: []byte("bench/relayed")}

func (r *relaying) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
	if err := r.reader.Open(in); err != nil {
		return nil, err
	}
	r.writer.Reset(r.out)
	op := relayed
	for r.reader.Next() {
		r.writer.Group()
		for r.reader.NextMessage() {
			if len(r.reader.Value) > 0 {
				op.Key = r.reader.Key
				r.writer.Op(&op)
				r.writer.Op(&op)
			}
			r.writer.Commit()
		}
	}
	return r.out[:r.writer.Finish()], r.reader.Err()
}

func relayTask(t testing.TB) *testTask {
	return benchTaskOf(t, functions.ExactlyOnce, &endless{}, relayingModule{}, &functions.Description{
		ABI: abi.Version, Functions: []functions.FunctionSpec{{Type: benchCounter}},
	})
}

func TestATypeOfASentMessageIsNoAllocation(t *testing.T) {
	task := relayTask(t)
	message := functions.Message{Sender: functions.NoSender, Key: []byte("ann"), Value: []byte("x")}
	allocations := testing.AllocsPerRun(100, func() {
		for range batch.MaxMessages {
			task.queue.Append(&message)
		}
		for task.queue.Bytes() > 0 {
			if err := task.process(); err != nil {
				t.Fatal(err)
			}
		}
	})
	if allocations >= batch.MaxMessages {
		t.Errorf("%v allocations for %d messages", allocations, 2*batch.MaxMessages)
	}
}

// shortKeys is an egress that takes keys of up to 3 bytes, and counts how often it is asked.
type shortKeys struct {
	tasktest.Sink
	asked int
}

func (s *shortKeys) Check(r *router.EgressRecord) error {
	if string(r.Topic) != "out" { // a dead letter
		return nil
	}
	if s.asked++; len(r.Key) > 3 {
		return router.ErrTooLarge
	}
	return nil
}

func TestOfABatchEveryRecordIsCheckedThatIsLargerThanThoseThatPassed(t *testing.T) {
	task, egress := benchTask(t, functions.ExactlyOnce), &shortKeys{}
	task.scope.Plan.Clusters[0].Egress = egress
	for _, key := range []string{"bo", "al", "x", "ann", "bert", "cy", "carl", "dan"} {
		task.queue.Append(&functions.Message{Sender: functions.NoSender, Key: []byte(key)})
	}
	if err := task.process(); err != nil {
		t.Fatal(err)
	}
	if failed := task.scope.Stats.Failures.Load(); failed != 2 || egress.asked != 4 {
		t.Errorf("%d invocations failed after %d questions, want 2 after 4", failed, egress.asked)
	}
}
