package integration_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

// groupsOf are the key groups of a task, a bit for each.
func groupsOf(task, tasks int) (groups uint64) {
	from, to := functions.Range(task, 16, tasks)
	return 1<<to - 1<<from
}

// taskOf is the task of a key among so many.
func taskOf(key string, tasks int) int {
	return functions.Owner(functions.GroupOf(functions.Hash([]byte(key)), 16), 16, tasks)
}

// nextAttempt waits until another attempt of the job runs.
func nextAttempt(t *testing.T, c *runtimetest.Cluster, before uint64) {
	t.Helper()
	for ctx := limited(t); ; {
		view, err := c.Jobs.Job(ctx, "job")
		if err != nil {
			t.Fatal(err)
		}
		if view.Attempt > before && view.State == jobmanager.Running {
			return
		}
	}
}

// watchedState says what becomes of a write once it is made.
type watchedState struct {
	statestore.Backend
	wrote func([]statestore.Entry) error
}

func (s watchedState) Adopt(group functions.KeyGroup, from statestore.Backend) bool {
	return s.Backend.Adopt(group, from.(watchedState).Backend)
}

func (s watchedState) Write(entries []statestore.Entry) error {
	if err := s.Backend.Write(entries); err != nil {
		return err
	}
	return s.wrote(entries)
}

// watchState makes the backends of a process watchedStates.
func watchState(wrote func([]statestore.Entry) error) func(*taskmanager.Config) {
	return func(config *taskmanager.Config) {
		state := config.State
		config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			backend, err := state(ctx, r)
			return watchedState{backend, wrote}, err
		}
	}
}

// startWatched is startProcesses with state that is noted and watched.
func startWatched(t *testing.T, taskManagers int, adopted, loaded *atomic.Uint64, wrote func() error) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes, c.Inline = counter, taskManagers, -1
	c.Configure = func(config *taskmanager.Config) {
		watchState(func([]statestore.Entry) error { return wrote() })(config)
		noteState(adopted, loaded)(config)
	}
	c.Start()
	c.Ready()
	follow(t, c)
	c.Deploy(c.Job("job", "v1", taskManagers))
	callAll(t, c, 1)
	adopted.Store(0)
	loaded.Store(0)
	return c
}

// callInVain calls a function whose attempt ends before it has committed anything.
func callInVain(t *testing.T, c *runtimetest.Cluster, key string) {
	got, err := c.Jobs.Call(limited(t), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte(key), Body: []byte("1")})
	if err != nil || got.Status == 200 {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestSurvivorsOfALostTaskManagerReadNoStateThatTheyHave(t *testing.T) {
	var adopted, loaded atomic.Uint64
	written := make(chan struct{}, 64) // more than there are writes
	c := startWatched(t, 3, &adopted, &loaded, func() error { written <- struct{}{}; return nil })
	for len(written) > 0 {
		<-written
	}
	job, err := c.Jobs.Job(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	lost := slices.IndexFunc(job.TaskStates, func(task jobmanager.TaskView) bool { return task.TaskManager == "taskmanager-3" })
	key := "0"
	for i := 1; taskOf(key, 3) == lost; i++ {
		key = strconv.Itoa(i)
	}

	// A survivor has a change that it has sealed, and that is in no checkpoint.
	sealed, gone := make(chan struct{}), make(chan struct{})
	var seal sync.Once
	c.Fault(func(step, name string) error {
		if step != "write" || !strings.Contains(name, "/data/1-1-") { // of the first attempt
			return nil
		}
		seal.Do(func() { close(sealed) })
		<-gone // else so many epochs fail that the attempt ends before its TaskManager
		return syscall.ENOSPC
	})
	called := make(chan struct{})
	go func() { callInVain(t, c, key); close(called) }()
	<-written
	<-sealed
	c.End(2)
	close(gone)
	<-called
	nextAttempt(t, c, 1)
	if had := groupsOf(0, 1) &^ groupsOf(lost, 3); adopted.Load() != had || loaded.Load()&had != 0 || loaded.Load() == 0 {
		t.Errorf("key groups %016b were there; %016b were adopted, and %016b read", had, adopted.Load(), loaded.Load())
	}
	callAll(t, c, 2)
}

func TestStateThatHasFailedIsReadAgain(t *testing.T) {
	var adopted, loaded atomic.Uint64
	var fail atomic.Bool
	c := startWatched(t, 2, &adopted, &loaded, func() error {
		if fail.CompareAndSwap(true, false) {
			return errors.New("the state is broken")
		}
		return nil
	})
	fail.Store(true)
	callInVain(t, c, "0")
	nextAttempt(t, c, 1)
	if had := groupsOf(1-taskOf("0", 2), 2); adopted.Load() != had || loaded.Load()&had != 0 || loaded.Load() == 0 {
		t.Errorf("key groups %016b are whole; %016b were adopted, and %016b read", had, adopted.Load(), loaded.Load())
	}
	callAll(t, c, 2)
}
