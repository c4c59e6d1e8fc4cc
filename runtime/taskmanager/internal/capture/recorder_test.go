package capture

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

func TestInvocationsWaitForTheirEpochInBoundedMemory(t *testing.T) {
	var r Recorder
	r.Watch(&wire.Watch{Key: []byte("ann"), Lease: time.Second}, 0, 0)
	for trigger := range uint64(5) {
		r.Add(&functions.Message{Key: []byte("ann")}, &Record{scope: &scope.Scope{Trigger: trigger}, bytes: maxPendingBytes / 4})
	}
	if got := r.Commit(1, 7, 0); len(got) != 2 || got[0].Invocation.Checkpoint != 7 || got[1].Skipped != 1 {
		t.Errorf("first epoch: %+v", got)
	}
	if got := r.Commit(3, 8, 1000); len(got) != 2 || !r.Active() { // trigger 2 was aborted
		t.Errorf("second and third epoch: %+v", got)
	}
	if r.Commit(4, 9, 1001); r.Active() || r.bytes.Load() != 0 {
		t.Error("the watch outlives its lease")
	}
}
