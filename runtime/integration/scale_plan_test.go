package integration_test

import (
	"context"
	"math/bits"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

func TestADryRunOfAScaleSaysWhatBecomesOfTheState(t *testing.T) {
	c := startProcesses(t, counter, 2)
	c.Deploy(c.Job("job", "v1", 2))
	callAll(t, c, 1)
	plan := func(parallelism int) jobmanager.DeployedView {
		t.Helper()
		view, err := c.Jobs.Scale(t.Context(), "job", parallelism, jobmanager.DeployOptions{DryRun: true})
		if err != nil {
			t.Fatal(err)
		}
		return view
	}
	more := plan(4)
	if more.Plan == nil || more.Plan.Stays == 0 || len(more.Plan.Moves) > 0 {
		t.Fatalf("two tasks each where one was: %+v", more.Plan)
	}
	one := plan(1)
	if one.Plan == nil || len(one.Plan.Moves) != 1 {
		t.Fatalf("one task in place of two: %+v", one.Plan)
	}
	move := one.Plan.Moves[0]
	if move.First != 8 || move.Last != 15 || move.Bytes == 0 || move.Bytes+one.Plan.Stays != more.Plan.Stays || move.From == move.To {
		t.Errorf("one task in place of two: %+v, and all state has %d bytes", one.Plan, more.Plan.Stays)
	}
	if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.Attempt != 1 || job.Parallelism != 2 {
		t.Errorf("a dry run has changed the job: %+v %v", job, err)
	}
	scale(t, c, 1)
	callAll(t, c, 2)
	if back := plan(2); back.Plan == nil || len(back.Plan.Moves) != 1 || back.Plan.Moves[0].From != move.From && back.Plan.Moves[0].From != move.To {
		t.Errorf("two tasks again: %+v", back.Plan)
	}
}

func TestADryRunOfAScaleSaysWhichSlotsAreMissing(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Configure = func(config *taskmanager.Config) { config.Slots = 3 }
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 2))
	view, err := c.Jobs.Scale(t.Context(), "job", 4, jobmanager.DeployOptions{DryRun: true})
	if err != nil || view.Plan != nil || !strings.Contains(view.Waiting, "4 slots needed, of which the job has 2, and 1 of 3 are free: 1 missing") {
		t.Errorf("%+v %v", view, err)
	}
}

// keptState notes the key groups that tasks adopt from one another, and those that they load from the storage.
type keptState struct {
	statestore.Backend
	adopted, loaded *atomic.Uint64 // a bit for each key group
	sealed          bool           // what it loads from then on takes it back
}

// noteState has TaskManagers note what becomes of their state.
func noteState(adopted, loaded *atomic.Uint64) func(*taskmanager.Config) {
	return func(config *taskmanager.Config) {
		state := config.State
		config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			backend, err := state(ctx, r)
			return &keptState{Backend: backend, adopted: adopted, loaded: loaded}, err
		}
	}
}

func (s *keptState) Adopt(group functions.KeyGroup, from statestore.Backend) bool {
	adopts := s.Backend.Adopt(group, from.(*keptState).Backend)
	if adopts && from.(*keptState).sealed { // else it was read ahead
		s.adopted.Or(1 << group)
	}
	return adopts
}

func (s *keptState) Load(group functions.KeyGroup, block []byte) error {
	if !s.sealed {
		s.loaded.Or(1 << group)
	}
	return s.Backend.Load(group, block)
}

func (s *keptState) Seal() statestore.Sealed {
	s.sealed = true
	return s.Backend.Seal()
}

func TestOnlyStateThatMovesIsRead(t *testing.T) {
	var adopted, loaded atomic.Uint64
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Modules["v2"], c.Processes, c.Configure = counter, counter, 2, noteState(&adopted, &loaded)
	c.Start()
	c.Ready()
	follow(t, c)
	c.Deploy(c.Job("job", "v1", 2))
	callAll(t, c, 1)
	for i, step := range []struct {
		parallelism int
		version     string
		stays       int // key groups of 16
		reads       bool
	}{
		{4, "v1", 16, false}, // two on each TaskManager in place of one
		{2, "v1", 16, false},
		{2, "v2", 16, false},
		{1, "v1", 8, true},
		{2, "v1", 8, true},
		{3, "v1", 13, true}, // the middle one has as good as half of its state on each
	} {
		adopted.Store(0)
		loaded.Store(0)
		job := c.Job("job", step.version, step.parallelism)
		if step.version == "v2" {
			job.Checkpoints.Retain++ // which takes another attempt
		}
		c.Deploy(job)
		if got := bits.OnesCount64(adopted.Load()); got != step.stays || loaded.Load() > 0 != step.reads {
			t.Errorf("step %d, %d tasks: %d key groups were adopted, want %d; %b were read", i, step.parallelism, got, step.stays, loaded.Load())
		}
		callAll(t, c, i+2)
	}
}
