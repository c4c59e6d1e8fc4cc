package registry

import (
	"errors"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAFailedWriteDoesNotUndoTheSameChangeByAnotherLeader(t *testing.T) {
	var fault error
	storage := &checkpoint.MemoryStorage{Fail: func(string, string) error { return fault }}
	one, other := New(storage), New(storage)
	running := Record{
		UID: "uid", Name: "job", Desired: lifecycle.WantRunning, Current: 1, fresh: true,
		Versions: []Version{{Version: wire.Version{Number: 1, Job: functions.Job{Name: "job"}}}},
	}
	if err := one.Save(t.Context(), &running); err != nil {
		t.Fatal(err)
	}
	stopped := running
	stopped.Desired, fault = lifecycle.WantFinished, errors.New("disk full")
	if err := one.Save(t.Context(), &stopped); !errors.Is(err, fault) {
		t.Fatal(err)
	}
	fault = nil
	if err := other.Save(t.Context(), &stopped); err != nil {
		t.Fatal(err)
	}
	if err := one.Save(t.Context(), &running); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("undoing the failed stop returned %v; want a conflict", err)
	}
}
