package integration_test

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// mountPoint is the shared storage, or a local one while it is unmounted.
type mountPoint struct {
	checkpoint.Storage
	local     checkpoint.MemoryStorage
	unmounted atomic.Bool
	flap      atomic.Bool // unmounts it for the next write only
}

func (m *mountPoint) current() checkpoint.Storage {
	if m.unmounted.Load() {
		return &m.local
	}
	return m.Storage
}

func (m *mountPoint) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if m.flap.Swap(false) {
		return m.local.Create(ctx, name, write)
	}
	return m.current().Create(ctx, name, write)
}

func (m *mountPoint) Open(ctx context.Context, name string) (checkpoint.File, error) {
	return m.current().Open(ctx, name)
}

func (m *mountPoint) List(ctx context.Context, prefix string) ([]string, error) {
	return m.current().List(ctx, prefix)
}

// startMounted starts 3 TaskManagers with a slot each. Only the first uses the mount point.
func startMounted(t *testing.T, check func() error) (*runtimetest.Cluster, *mountPoint) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	mount := &mountPoint{Storage: c.Storage}
	c.Modules["v1"], c.Processes, c.Piped, c.Inline = counter, 3, true, -1
	c.ConfigureEach = func(index int, config *taskmanager.Config) {
		config.Slots, config.CheckStorage = 1, func(context.Context) error { return nil }
		if index == 0 {
			config.Storage, config.CheckStorage = mount, func(context.Context) error { return check() }
		}
	}
	c.Start()
	c.AwaitTaskManagers()
	return c, mount
}

func TestJobSurvivesATaskManagerWithAnotherStorage(t *testing.T) {
	for name, test := range map[string]struct {
		fault    func(*runtimetest.Cluster, *mountPoint)
		restarts uint64
		want     error
	}{
		"while running": {func(_ *runtimetest.Cluster, m *mountPoint) { m.unmounted.Store(true) }, 1, checkpoint.ErrNotShared},
		"at a restore":  {func(c *runtimetest.Cluster, m *mountPoint) { m.unmounted.Store(true); c.Add(); c.End(1) }, 2, checkpoint.ErrNotShared},
		"for one write": {func(_ *runtimetest.Cluster, m *mountPoint) { m.flap.Store(true) }, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, mount := startMounted(t, func() error { return nil })
				c.Deploy(c.Job("job", "v1", 2, "t/counter"))
				const keys = 20
				add := func() {
					for i := range keys {
						c.Broker.Produce("in", strconv.Itoa(i), []byte("1"))
					}
					time.Sleep(10 * time.Second)
				}
				add()
				test.fault(c, mount)
				time.Sleep(10 * time.Second)
				add()
				if err := c.Tasks.StorageError(); !errors.Is(err, test.want) {
					t.Fatalf("storage error %v, want %v", err, test.want)
				}
				if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.Attempt != 1+test.restarts {
					t.Fatalf("attempt %d, want %d: %v", view.Attempt, 1+test.restarts, err)
				}
				mount.unmounted.Store(false)
				time.Sleep(2 * time.Second)
				if err := c.Tasks.StorageError(); err != nil {
					t.Errorf("after mounting: %v", err)
				}
				c.Crash()
				c.Start()
				time.Sleep(10 * time.Second)
				for i := range keys {
					if got := c.Call("t/counter", strconv.Itoa(i), "1"); string(got.Body) != "3" {
						t.Fatalf("key %d after a recovery: %+v", i, got)
					}
				}
			})
		})
	}
}

func TestAttemptWithNothingToRestoreStillChecksTheStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, mount := startMounted(t, func() error { return nil })
		mount.unmounted.Store(true)
		_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 2), jobmanager.DeployOptions{})
		if err == nil || !strings.Contains(err.Error(), "--checkpoint-storage") {
			t.Fatalf("deploy: %v", err)
		}
		if files, _ := mount.local.List(t.Context(), ""); len(files) > 0 {
			t.Errorf("stray files %q", files)
		}
	})
}

func TestIdleTaskManagerWithdrawsSlotsForALostMountButNotForAnOutage(t *testing.T) {
	for cause, slots := range map[error]int{checkpoint.ErrNotShared: 0, context.DeadlineExceeded: 1} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := startMounted(t, func() error { return cause })
			time.Sleep(3 * time.Second)
			if all, err := c.Jobs.TaskManagers(t.Context()); err != nil || all[0].Slots != slots {
				t.Errorf("after %q: %+v, %v", cause, all, err)
			}
		})
	}
}
