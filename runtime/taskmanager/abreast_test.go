package taskmanager

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

// TestATaskIsAbreastWhenNothingElseIsQueued holds when the floor of auto epochs does not bind: records that pass the mailbox
// by are queued in Kafka.
func TestATaskIsAbreastWhenNothingElseIsQueued(t *testing.T) {
	task := &task{queue: queue.New(nil), scope: &scope.Scope{}}
	for _, step := range []struct {
		lag  int64
		want bool
	}{{0, true}, {ingress.PollRecords, true}, {ingress.PollRecords + 1, false}, {3, true}} {
		task.scope.Stats.Lag.Store(step.lag)
		if got := task.caughtUp(); got != step.want {
			t.Errorf("%d records behind: abreast %v", step.lag, got)
		}
	}
	task.queue.Append(&functions.Message{Key: []byte("k")})
	if task.caughtUp() {
		t.Error("abreast with a message in the mailbox")
	}
}
