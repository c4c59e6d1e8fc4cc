package inspect

import (
	"encoding/binary"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

func TestNoReadOvertakesInATaskThatHasNotHeardOfTheLastCommit(t *testing.T) {
	s := New(&scope.Scope{Plan: &plan.Plan{Job: &functions.Job{}}}, nil, nil, nil, NewHistory(0), 1)
	s.scope.Stats.Lag.Store(2)
	read := &functions.Message{Kind: functions.KindRead, Value: binary.LittleEndian.AppendUint64(nil, 6)}
	for trigger, number := range []uint64{5, 6, 7} {
		s.history.Commit(uint64(trigger), number)
		if got := s.mayOvertake(read); got != (number >= 6) {
			t.Errorf("a read behind checkpoint 6 overtakes in a task that knows of %d: %v", number, got)
		}
	}
}
