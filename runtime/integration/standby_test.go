package integration_test

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
)

// standbyCluster runs a job of two tasks with standby 1 on three TaskManagers.
type standbyCluster struct {
	*runtimetest.Cluster
	t    *testing.T
	job  *functions.Job
	want [lockerKeys]string

	restored    atomic.Int64 // bytes that tasks have loaded
	built, open atomic.Int64 // backends of standbys
	stalled     atomic.Bool  // standbys make no progress
	low         atomic.Bool
	compiled    sync.Map // counts by digest
}

func withStandbys(t *testing.T, backend string, test func(*testing.T, *standbyCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &standbyCluster{Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead")), t: t}
		space, err := disk.Open(t.TempDir(), disk.Config{Memory: disk.MinMemory})
		if err != nil {
			t.Fatal(err)
		}
		c.Modules["v1"], c.Modules["v2"], c.Processes, c.Piped, c.Backend, c.Log = locker, locker, 3, true, backend, io.Discard
		c.Apart, c.Settle = backend == functions.DiskState, time.Hour
		c.Configure = func(config *taskmanager.Config) { c.configure(config, space) }
		c.Start()
		c.AwaitTaskManagers()
		time.Sleep(2 * time.Second)
		c.job = c.Job("job", "v1", 2)
		c.job.Standby = 1
		c.Deploy(c.job)
		c.put(func(key int) string { return strings.Repeat("a", lockerBytes+key) })
		c.ready(2)
		test(t, c)
	})
}

func (c *standbyCluster) configure(config *taskmanager.Config, space *disk.Space) {
	inMemory := config.State
	config.LowMemory = c.low.Load
	config.Precompile = func(_ context.Context, m *functions.Module) error { c.compiles(m.Digest).Add(1); return nil }
	config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
		state, err := inMemory(ctx, r)
		if r.Backend == functions.DiskState {
			backend := space.New(r.From, r.To)
			backend.KeepUndo()
			state = backend
		}
		if r.Attempt > 0 {
			return &loadingState{state, func(block []byte) error { c.restored.Add(int64(len(block))); return nil }, func() {}}, err
		}
		c.built.Add(1)
		c.open.Add(1)
		return &loadingState{state, func([]byte) error {
			for c.stalled.Load() && c.t.Context().Err() == nil {
				time.Sleep(time.Second)
			}
			return nil
		}, func() { c.open.Add(-1) }}, err
	}
}

func (c *standbyCluster) compiles(digest string) *atomic.Int64 {
	n, _ := c.compiled.LoadOrStore(digest, new(atomic.Int64))
	return n.(*atomic.Int64)
}

func (c *standbyCluster) call(key int, body string) (router.Answer, error) {
	return c.Jobs.Call(c.t.Context(), &router.Call{Namespace: "default", Type: "t/locker", Key: []byte(strconv.Itoa(key)), Body: []byte(body)})
}

// put sends a message to each key, and checks the value that it had.
func (c *standbyCluster) put(message func(key int) string) {
	c.t.Helper()
	for key := range lockerKeys {
		if got, err := c.call(key, message(key)); err != nil || string(got.Body) != c.want[key] {
			c.t.Fatalf("key %d has %.40q, error %v; want %.10q", key, got.Body, err, c.want[key])
		}
		if message(key) != "?" {
			c.want[key] = strings.TrimPrefix(message(key), "-")
		}
	}
}

func (c *standbyCluster) await(what string, done func(*jobmanager.JobView) bool) (view jobmanager.JobView) {
	c.t.Helper()
	for range 600 {
		time.Sleep(200 * time.Millisecond)
		if view, _ = c.Jobs.Job(c.t.Context(), "job"); done(&view) {
			return view
		}
	}
	c.t.Fatalf("waiting for %s: %s, %+v, %d standby backends", what, view.State, view.Standby, c.open.Load())
	return view
}

func (c *standbyCluster) ready(n int) jobmanager.JobView {
	c.t.Helper()
	return c.await(fmt.Sprint(n, " standbys"), func(v *jobmanager.JobView) bool {
		return v.Standby != nil && v.Standby.Ready == n && v.Standby.LagMillis == 0 && v.Problem == nil && c.open.Load() == int64(n)
	})
}

func (c *standbyCluster) problem(reason string) {
	c.t.Helper()
	c.await(reason, func(v *jobmanager.JobView) bool {
		return v.Problem != nil && v.Problem.Code == "standby" && strings.Contains(v.Problem.Reason, reason)
	})
}

func (c *standbyCluster) kill(name string) {
	n, _ := strconv.Atoi(strings.TrimPrefix(name, "taskmanager-"))
	c.End(n - 1)
}

// recoveredWarm checks that the job has its state, and that no task has read a large value.
func (c *standbyCluster) recoveredWarm(before jobmanager.JobView) {
	c.t.Helper()
	c.await("the next attempt", func(v *jobmanager.JobView) bool { return v.Attempt > before.Attempt && v.State == jobmanager.Running })
	c.put(func(int) string { return "?" })
	if n := c.restored.Load(); n >= lockerBytes {
		c.t.Fatalf("tasks restored %d bytes", n)
	}
}

func TestStandbysTakeOverWhicheverTaskManagerDies(t *testing.T) {
	for _, backend := range []string{functions.MemoryState, functions.DiskState} {
		withStandbys(t, backend, func(t *testing.T, c *standbyCluster) {
			for round := range 4 {
				before := c.ready(2)
				c.put(func(key int) string { return []string{"?", "-", strconv.Itoa(round)}[key%3] })
				c.kill(before.TaskStates[round%2].TaskManager)
				c.recoveredWarm(before)
				c.Add()
			}
		})
	}
}

func TestSurvivorsOnDiskRollBackWithoutRestoring(t *testing.T) {
	withStandbys(t, functions.DiskState, func(t *testing.T, c *standbyCluster) {
		c.job.Checkpoints.Interval = 5 * time.Second
		c.Deploy(c.job)
		c.put(mixed)
		before := c.ready(2)
		var calls sync.WaitGroup
		for key := range lockerKeys {
			if mixed(key) != "?" {
				calls.Go(func() { _, _ = c.call(key, "uncommitted") })
			}
		}
		time.Sleep(100 * time.Millisecond)
		c.kill(before.TaskStates[0].TaskManager)
		calls.Wait()
		c.recoveredWarm(before)
	})
}

func TestStandbysOutliveTheJobManager(t *testing.T) {
	for _, backend := range []string{functions.MemoryState, functions.DiskState} {
		withStandbys(t, backend, func(t *testing.T, c *standbyCluster) {
			c.EndJobManager()
			c.Lead()
			before := c.ready(2)
			if c.built.Load() != 2 {
				t.Errorf("%d standbys were built, want the first 2", c.built.Load())
			}
			c.put(mixed)
			c.EndJobManager()
			c.kill(before.TaskStates[0].TaskManager)
			c.Lead()
			c.recoveredWarm(before)
		})
	}
}

func TestALaggingStandbyCatchesUpAfterCompaction(t *testing.T) {
	withStandbys(t, functions.MemoryState, func(t *testing.T, c *standbyCluster) {
		before := c.ready(2)
		c.stalled.Store(true)
		for round := range 12 {
			c.put(func(key int) string { return strings.Repeat(strconv.Itoa(round), lockerBytes+key) })
		}
		c.put(mixed)
		c.problem("behind")
		if names, _ := c.Storage.List(t.Context(), ""); !strings.Contains(fmt.Sprint(names), "/base/") {
			t.Error("nothing was compacted")
		}
		c.kill(before.TaskStates[0].TaskManager)
		time.Sleep(time.Second)
		c.stalled.Store(false)
		c.recoveredWarm(before)
	})
}

func TestStandbysFollowTheJob(t *testing.T) {
	withStandbys(t, functions.MemoryState, func(t *testing.T, c *standbyCluster) {
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		freed := func(v *jobmanager.JobView) bool { return v.Standby == nil && c.open.Load() == 0 }
		c.job.Modules = c.Job("job", "v2", 2).Modules
		c.Deploy(c.job)
		if c.ready(2); c.built.Load() != 2 || c.compiles("v2").Load() == 0 {
			t.Errorf("after a swap, %d standbys were built and %d modules compiled", c.built.Load(), c.compiles("v2").Load())
		}
		must(c.Jobs.Scale(t.Context(), "job", 5, jobmanager.DeployOptions{}))
		c.put(mixed)
		before := c.ready(5)
		c.kill(before.TaskStates[0].TaskManager)
		c.recoveredWarm(before)
		must(c.Jobs.Stop(t.Context(), "job"))
		c.await("a stop", freed)
		must(nil, c.Jobs.Delete(t.Context(), "job"))
		c.Deploy(c.job)
		c.want, before = [lockerKeys]string{}, c.ready(2)
		c.kill(before.TaskStates[0].TaskManager)
		c.recoveredWarm(before)
		c.problem("no spare slot for 2 of 2")
		c.Add()
		c.ready(2)
		c.job.Standby = 0
		c.Deploy(c.job)
		c.await("standby 0", freed)
		time.Sleep(2 * time.Second)
		compiled := c.compiles("v2").Load()
		c.Add()
		c.await("a new TaskManager to compile", func(*jobmanager.JobView) bool { return c.compiles("v2").Load() == compiled+1 })
	})
}

func TestStandbysGiveUpMemoryAndCountAsSlots(t *testing.T) {
	withStandbys(t, functions.MemoryState, func(t *testing.T, c *standbyCluster) {
		c.low.Store(true)
		c.problem("low on memory")
		c.await("their memory", func(*jobmanager.JobView) bool { return c.open.Load() == 0 })
		c.put(mixed)
		c.low.Store(false)
		before := c.ready(2)
		c.kill(before.TaskStates[1].TaskManager)
		c.recoveredWarm(before)
		if quota, err := c.Jobs.Quota(t.Context(), "default"); err != nil || quota.Used.Slots != 4 {
			t.Errorf("quota %+v, error %v; want 4 slots", quota.Used, err)
		}
	})
}
