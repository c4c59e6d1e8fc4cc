package taskmanager

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

func TestOnlyATaskThatIsFarBehindDelaysItsCheckpoint(t *testing.T) {
	const perSecond = 10_000
	for name, c := range map[string]struct {
		change func(*testTask)
		urgent bool
	}{
		"far behind":          {func(*testTask) {}, false},
		"a recent burst":      {func(t *testTask) { t.scope.Steady-- }, true},
		"one second behind":   {func(t *testTask) { t.scope.Stats.Lag.Store(perSecond) }, true},
		"mostly idle":         {func(t *testTask) { t.catchUp.idle = 900 * time.Millisecond }, true},
		"a client waits":      {func(t *testTask) { t.output.ReplyAtCommit(output.Reply{}) }, true},
		"output at its limit": {func(t *testTask) { t.output.Reserve(0, functions.ExactlyOnce, 1, minCatchUpOutput, 0) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			task := benchTaskOf(t, functions.ExactlyOnce, &endless{}, countingModule{},
				&functions.Description{Functions: []functions.FunctionSpec{{Type: benchCounter}}})
			task.requested, task.scope.Steady = unchanged, 60_000
			task.requestCheckpoint() // without lag

			task.scope.Steady += 1000
			task.scope.Stats.In.Store(perSecond)
			task.scope.Stats.Lag.Store(3 * perSecond)
			task.output.Reserve(0, functions.ExactlyOnce, 1, 100, 0)
			c.change(task)
			task.requestCheckpoint()
			if task.requested == unchanged || (task.requested >= outputWaits) != c.urgent {
				t.Errorf("requested urgency %d, want urgent = %t", task.requested, c.urgent)
			}

			task.scope.Stats.Lag.Store(0)
			if task.requestCheckpoint(); task.requested < outputWaits {
				t.Errorf("requested urgency %d after catching up", task.requested)
			}
		})
	}
}
