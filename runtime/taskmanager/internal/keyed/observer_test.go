package keyed

import (
	"testing"

	"github.com/weir-run/weir/runtime/taskmanager/internal/cpu"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

func TestARoundTripToTheBackendEndsTheTurn(t *testing.T) {
	s, other, scheduler := &scope.Scope{Groups: 1}, new(cpu.Task), cpu.NewScheduler(1)
	s.CPU.Join(scheduler, "red", &s.Load.Clock)
	defer s.CPU.Leave()
	other.Join(scheduler, "blue", nil)
	defer other.Leave()
	st := New(s, tasktest.NewRemote(memory.New(memory.Config{To: 1})))
	for _, cached := range []bool{false, true} {
		s.CPU.Resume()
		if err := st.Read(0, []statestore.Entry{{Key: []byte("ann")}}); err != nil || s.CPU.Holding() != cached {
			t.Errorf("cached %v: the task holds its turn: %v, %v", cached, s.CPU.Holding(), err)
		}
	}
}
