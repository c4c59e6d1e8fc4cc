package integration_test

import (
	"fmt"
	"io"
	"sync"
	"testing"

	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// BenchmarkFleet is what epochs cost a cluster, all roles together, by how many of its jobs have changed: calls arrive at some
// of them at once, and each is answered when its epoch is committed. The cost of a changed job must not grow with the number of those that
// stand beside it.
func BenchmarkFleet(b *testing.B) {
	for _, fleet := range []struct{ taskManagers, jobs int }{{1, 10}, {10, 100}, {100, 1000}} {
		c := startFleet(b, fleet.taskManagers, fleet.jobs)
		for changed := 1; changed <= fleet.jobs; changed *= 10 {
			b.Run(fmt.Sprintf("%d TaskManagers, %d jobs/%d changed", fleet.taskManagers, fleet.jobs, changed), func(b *testing.B) {
				began := processor.Time()
				for b.Loop() {
					callJobs(b, c, changed)
				}
				b.ReportMetric((processor.Time()-began).Seconds()*1e6/float64(b.N*changed), "cpu-us/epoch")
			})
		}
		c.Crash()
	}
}

func startFleet(b *testing.B, taskManagers, jobs int) *runtimetest.Cluster {
	c := runtimetest.New(b, runtimetest.NewBroker(1, "out", "dead"))
	c.Modules["v1"], c.Processes, c.Log = counter, taskManagers, io.Discard
	c.Configure = func(config *taskmanager.Config) { config.Slots = jobs / taskManagers }
	c.Start()
	c.Ready()
	follow(b, c)
	for i := range jobs {
		job := c.Job(fmt.Sprintf("job-%d", i), "v1", 1)
		job.Namespace = namespaceOf(i)
		c.Deploy(job)
	}
	return c
}

func namespaceOf(job int) string { return fmt.Sprintf("n%d", job) }

// callJobs calls the first n jobs at once, and waits for their answers.
func callJobs(b *testing.B, c *runtimetest.Cluster, n int) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			got, err := c.Jobs.Call(b.Context(), &router.Call{Namespace: namespaceOf(i), Type: "t/counter", Key: []byte("k"), Body: []byte("1")})
			if err != nil || got.Status != 200 {
				b.Errorf("call job %d: %+v, %v", i, got, err)
			}
		})
	}
	calls.Wait()
}
