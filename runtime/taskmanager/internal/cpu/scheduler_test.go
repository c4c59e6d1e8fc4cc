package cpu

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
)

func join(s *Scheduler, namespace string) *Task {
	t, clock := new(Task), new(load.Clock)
	clock.Resume()
	t.Join(s, namespace, clock)
	return t
}

func TestTasksTakeTurnsOnlyAmongSeveralNamespaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewScheduler(1)
		first, second := join(s, "a"), join(s, "a")
		defer first.Leave()
		defer second.Leave()
		first.Resume()
		if waited := second.Check(); waited != 0 || first.Holding() {
			t.Errorf("a task of the only namespace waited %v", waited)
		}
		other := join(s, "b")
		first.Resume()
		if waited := second.Check(); waited != lease {
			t.Errorf("a task waited %v for one that is blocked, want %v", waited, lease)
		}
		if times := second.clock.Totals(time.Now()); times[load.Busy] != 0 || times[load.Backpressured] != lease {
			t.Errorf("the wait counts as %v", times)
		}
		time.AfterFunc(time.Millisecond, second.Release)
		first.Release()
		if waited := first.Check(); waited != time.Millisecond {
			t.Errorf("a task waited %v for one that slept after 1ms", waited)
		}
		other.Leave()
		first.Pace(time.Now())
		if first.Holding() || len(s.policy.holders) > 0 {
			t.Error("a task holds a turn after the other namespace has left")
		}
	})
}

func TestTurnsDoNotAllocate(t *testing.T) {
	s := NewScheduler(1)
	task, other := join(s, "a"), join(s, "b")
	defer task.Leave()
	defer other.Leave()
	allocations := testing.AllocsPerRun(100, func() {
		task.Resume()
		task.Check()
		task.Release()
	})
	if allocations > 0 {
		t.Errorf("a turn makes %v allocations", allocations)
	}
}
