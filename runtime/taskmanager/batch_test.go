package taskmanager

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

func TestATaskStaysAwakeWhileMessagesForAFunctionThatIsGoneWait(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	gone := uint16(len(task.scope.Plan.Functions))
	task.scope.Plan.Functions = append(task.scope.Plan.Functions, plan.Function{Module: -1})
	for range 12 * batch.MaxMessages {
		task.queue.Append(&functions.Message{Target: gone, Sender: functions.NoSender, Key: []byte("ann")})
	}
	for task.queue.Bytes() > 0 {
		task.scope.Worked = false
		if err := task.process(); err != nil {
			t.Fatal(err)
		}
		if !task.scope.Worked {
			t.Fatalf("it would sleep, and %d bytes of messages wait", task.queue.Bytes())
		}
	}
}

func TestNoMessageRunsWhileMuchOutputWaits(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	task.queue.Append(&functions.Message{Key: []byte("ann"), Value: []byte("1")})
	for _, waiting := range []int{mostOutput + 1, 0} {
		task.output.Seal()
		task.output.Reserve(0, functions.ExactlyOnce, 1, waiting, 0)
		if err := task.process(); err != nil {
			t.Fatal(err)
		}
		if ran := task.queue.Bytes() == 0; ran != (waiting == 0) {
			t.Errorf("with %d bytes of output that wait a message runs: %v", waiting, ran)
		}
	}
}
