package taskmanager

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestAClockThatIsSetBackHoldsNoFailedMessageUp(t *testing.T) {
	task := relayTask(t)
	task.scope.Plan.Functions[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}
	task.scope.Plan.Functions[0].Module = -1 // every message fails
	task.queue.Append(&functions.Message{Key: []byte("ann")})
	if err := task.process(); err != nil {
		t.Fatal(err)
	}
	task.scope.Now -= time.Hour.Milliseconds()
	if wait := task.wait(); wait > time.Second {
		t.Errorf("the task sleeps for %v", wait)
	}
	task.scope.Steady += time.Second.Milliseconds()
	if task.queue.Release(task.scope.Steady); task.queue.Bytes() == 0 {
		t.Error("the message does not come back after its pause")
	}
}
