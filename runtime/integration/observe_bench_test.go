package integration_test

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// BenchmarkOverview encodes the overview of 1,000 running jobs, and the full list for comparison.
func BenchmarkOverview(b *testing.B) {
	c := runtimetest.New(b, runtimetest.NewBroker(1, "out", "dead"))
	c.Modules["m"], c.Sample = observedModule, true
	c.Configure = func(c *taskmanager.Config) { c.Slots = 1000 }
	c.Start()
	c.Ready()
	for i := range 1000 {
		job := c.Job("job"+strconv.Itoa(i), "m", 1)
		job.Namespace = job.Name
		c.Deploy(job)
	}
	measure := func(name string, list func() (any, error)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				jobs, err := list()
				if err == nil {
					_, err = json.Marshal(jobs)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	measure("overview", func() (any, error) { return c.Jobs.Overview(b.Context(), "") })
	measure("list", func() (any, error) { return c.Jobs.Jobs(b.Context()) })
}
