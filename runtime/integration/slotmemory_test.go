package integration_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
)

// sharedMemory is what jobs of startSharing have together, and a third of what one of them fills in fillOnDisk.
const sharedMemory = 1 << 20

// startSharing starts a cluster that offers so much memory, and has state on disk.
func startSharing(t *testing.T, offered int64) *runtimetest.Cluster {
	space, err := disk.Open(t.TempDir(), disk.Config{Memory: sharedMemory})
	if err != nil {
		t.Fatal(err)
	}
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "more", "out", "dead"))
	c.Modules["v1"] = padded
	c.Configure = func(config *taskmanager.Config) {
		config.Offers.Memory = offered
		config.State = func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return space.NewInSlot(r.From, r.To, r.Job, r.Reserved), nil
		}
	}
	c.Start()
	c.Ready()
	return c
}

// fillOnDisk gives the job that reads a topic 3 MB of state, and lets some heartbeats pass.
func fillOnDisk(c *runtimetest.Cluster, topic string) {
	for i := range 3000 {
		c.Broker.Produce(topic, fmt.Sprint("key ", i), []byte("1"))
	}
	time.Sleep(2 * time.Second)
}

// memoryOf is what the task of a job with one has of memory for its state.
func memoryOf(t *testing.T, c *runtimetest.Cluster, job string) int64 {
	t.Helper()
	view, err := c.Jobs.Job(t.Context(), job)
	if err != nil {
		t.Fatal(err)
	}
	return view.StateBytes
}

func TestStateOnDiskHasAPartOfTheMemoryThatItsJobReserves(t *testing.T) {
	for offered, want := range map[int64]int64{1 << 30: 2_000_000, 0: sharedMemory} {
		synctest.Test(t, func(t *testing.T) {
			c := startSharing(t, offered)
			job := c.Job("job", "v1", 1, "t/counter")
			job.Placement = functions.Placement{PerTask: functions.Resources{Memory: 5_000_000}}
			c.Deploy(job)
			fillOnDisk(c, "in")
			if got := memoryOf(t, c, "job"); got > want*21/20 || got < want*9/10 {
				t.Errorf("where %d bytes are offered the state has %d, want about %d", offered, got, want)
			}
			c.Stop()
		})
	}
}

func TestATaskAtRestGivesUpMemoryThatIsAnothersPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSharing(t, 0)
		c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		fillOnDisk(c, "in")
		if got := memoryOf(t, c, "job"); got < sharedMemory*9/10 {
			t.Fatalf("alone it has %d bytes of %d", got, sharedMemory)
		}
		second := c.Job("second", "v1", 1, "t/counter")
		second.Namespace, second.Ingresses[0].Topics[0].Topic = "other", "more"
		c.Deploy(second)
		for range 6 {
			fillOnDisk(c, "more")
		}
		for _, job := range []string{"job", "second"} {
			if got := memoryOf(t, c, job); got < sharedMemory*4/10 || got > sharedMemory*6/10 {
				t.Errorf("%s has %d bytes of %d, want about half", job, got, sharedMemory)
			}
		}
		c.Stop()
	})
}
