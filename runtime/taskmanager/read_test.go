package taskmanager

import (
	"encoding/binary"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestNoReadOvertakesInATaskThatHasNotHeardOfTheLastCommit(t *testing.T) {
	task := benchTask(t, functions.ExactlyOnce)
	task.scope.Stats.Lag.Store(2 * pollRecords)
	read := &functions.Message{Kind: functions.KindRead, Value: binary.LittleEndian.AppendUint64(nil, 6)}
	for trigger, number := range []uint64{5, 6, 7} {
		task.past.commit(uint64(trigger), number)
		if got := task.mayOvertake(read); got != (number >= 6) {
			t.Errorf("a read behind checkpoint 6 overtakes in a task that knows of %d: %v", number, got)
		}
	}
}
