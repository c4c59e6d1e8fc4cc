package integration_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// twoStages returns a job that takes a minute to write topic "out", and one that reads it afterwards.
func twoStages(t *testing.T) (c *runtimetest.Cluster, first, second *functions.Job) {
	c = start(t, clocks)
	c.Modules["sink"] = runtimetest.Module{{Type: "t/sink", Run: func(*runtimetest.Call) error { return nil }}}
	c.Broker.Produce("in", "ann", []byte("after 60000 - late"))
	second = c.Job("second", "sink", 1, "t/sink")
	second.After, second.Ingresses[0].Topics[0].Topic, second.Ingresses[0].Bounded = []string{"job"}, "out", &functions.Bound{Type: "latest"}
	return c, bounded(c, 1, "t/clock"), second
}

func TestAJobStartsAfterItsUpstreamJobIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, first, second := twoStages(t)
		c.Deploy(first)
		if d, err := c.Jobs.Deploy(t.Context(), second, jobmanager.DeployOptions{}); err != nil || d.Waiting != "job job to finish" {
			t.Fatalf("%+v, %v", d, err)
		}
		c.Crash()
		c.Start()
		if view := stateAfter(t, c, time.Second, "second", jobmanager.Created); view.Attempt != 0 || view.Stalled != "" {
			t.Errorf("%+v", view)
		}
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		if view := stateAfter(t, c, time.Second, "second", jobmanager.Created); !strings.Contains(view.Stalled, "before the end of its input") {
			t.Errorf("%+v", view)
		}
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		if view := stateAfter(t, c, 2*time.Minute, "second", jobmanager.Finished); view.In != 1 {
			t.Errorf("read %d records, want 1", view.In)
		}
	})
}

func TestAJobThatWouldWaitForeverIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, first, second := twoStages(t)
		deploy := func(job functions.Job, want string) {
			t.Helper()
			if _, err := c.Jobs.Deploy(t.Context(), &job, jobmanager.DeployOptions{}); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Fatalf("got %v, want %q", err, want)
			}
		}
		deploy(*second, "does not exist")
		deploy(*c.Job("job", "v1", 1), "")
		deploy(*second, "never finishes")
		deploy(*first, "")
		foreign := *second
		foreign.Namespace = "other"
		deploy(foreign, "does not exist in namespace other")
		deploy(*second, "")
		first.After = []string{"second"}
		deploy(*first, "itself waits for job")
	})
}
