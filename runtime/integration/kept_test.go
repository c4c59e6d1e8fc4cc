package integration_test

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

// opened notes which files of checkpoints are opened while do runs.
func opened(c *runtimetest.Cluster, do func()) (names map[string]bool) {
	var mu sync.Mutex
	names = map[string]bool{}
	c.Fault(func(step, name string) error {
		if step == "open" && (strings.Contains(name, "/data/") || strings.Contains(name, "/base/")) {
			mu.Lock()
			defer mu.Unlock()
			names[name] = true
		}
		return nil
	})
	do()
	c.Fault(nil)
	return names
}

// callAll adds one to some keys, each in an epoch of its own, and wants the sum. They are so few that no test has a fold, which
// reads files beside the tasks.
func callAll(t *testing.T, c *runtimetest.Cluster, want int) {
	t.Helper()
	for key := range 8 {
		if got := string(c.Call("t/counter", strconv.Itoa(key), "1").Body); got != strconv.Itoa(want) {
			t.Fatalf("key %d is %s, want %d", key, got, want)
		}
	}
}

func scale(t *testing.T, c *runtimetest.Cluster, parallelism int) {
	t.Helper()
	if _, err := c.Jobs.Scale(t.Context(), "job", parallelism, jobmanager.DeployOptions{}); err != nil {
		t.Fatal(err)
	}
	running(t, c, "job") // on a slow machine it is answered before
}

func TestAPlannedRestartReadsNoStateThatIsHere(t *testing.T) {
	synctest.Test(t, readsNoStateThatIsHere)
}

func readsNoStateThatIsHere(t *testing.T) {
	c := startInFiles(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	callAll(t, c, 1)
	for i, parallelism := range []int{4, 1, 8, 3} {
		names := opened(c, func() { scale(t, c, parallelism) })
		if len(names) != 1 { // that of the last epoch, for positions and messages
			t.Errorf("%d tasks began with files %v", parallelism, names)
		}
		callAll(t, c, i+2)
	}
	c.Crash()
	names := opened(c, func() {
		c.Start()
		running(t, c, "job")
	})
	if len(names) < 2 {
		t.Errorf("after a crash tasks began with files %v", names)
	}
	callAll(t, c, 6)
}

func TestStateThatWasKeptIsNotThatOfALaterEpoch(t *testing.T) {
	c := startProcesses(t, counter, 2)
	c.Deploy(c.Job("job", "v1", 2)) // on both
	callAll(t, c, 1)
	for i, parallelism := range []int{1, 2, 1, 4} { // one TaskManager is left out, and comes back with what it had
		scale(t, c, parallelism)
		callAll(t, c, i+2)
	}
}

func TestAVersionThatDoesNotRunLeavesTheStateAsItWas(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	callAll(t, c, 1)
	next := c.Job("job", "v1", 4)
	next.Modules[0].Digest = "v2"
	if _, err := c.Jobs.Deploy(t.Context(), next, jobmanager.DeployOptions{}); err == nil {
		t.Fatal("a version without its module runs")
	}
	running(t, c, "job")
	callAll(t, c, 2)
}

// openState counts the backends that are not closed.
type openState struct {
	statestore.Backend
	open *atomic.Int64
}

func (s openState) Close() error { s.open.Add(-1); return s.Backend.Close() }

func TestStateOfAJobAtRestIsFreedAfterAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int64
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out"))
		c.Modules["v1"] = counter
		c.Configure = func(config *taskmanager.Config) {
			state := config.State
			config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
				open.Add(1)
				backend, err := state(ctx, r)
				return openState{backend, &open}, err
			}
		}
		c.Start()
		c.Ready()
		want := func(what string, n int64) {
			t.Helper()
			if got := open.Load(); got != n {
				t.Errorf("%s: %d backends are open, want %d", what, got, n)
			}
		}
		c.Deploy(c.Job("job", "v1", 2))
		callAll(t, c, 1)
		scale(t, c, 3) // these backends cannot adopt from one another, and are loaded
		callAll(t, c, 2)
		want("scaled", 3)
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		want("stopped", 3)
		time.Sleep(20 * time.Second)
		want("at rest", 0)
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		running(t, c, "job")
		callAll(t, c, 3)
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		c.Stop()
		want("the TaskManager has ended", 0)
	})
}

// slowState takes a minute to close, as much of it does.
type slowState struct{ statestore.Backend }

func (s slowState) Close() error { time.Sleep(time.Minute); return s.Backend.Close() }

func TestATaskManagerThatFreesMuchStateIsNotHeldUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out"))
		c.Modules["v1"], c.Modules["v2"] = counter, runtimetest.Module{{Type: "t/large", States: []string{"n"}, Run: counter[0].Run}}
		c.Configure = func(config *taskmanager.Config) {
			state := config.State
			config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
				backend, err := state(ctx, r)
				return slowState{backend}, err
			}
		}
		c.Start()
		c.Ready()
		c.Deploy(c.Job("large", "v2", 1))
		if _, err := c.Jobs.Stop(t.Context(), "large"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(40 * time.Second)
		began := time.Now()
		c.Deploy(c.Job("job", "v1", 1))
		if took := time.Since(began); took > time.Second {
			t.Errorf("another job was deployed in %v", took)
		}
	})
}
