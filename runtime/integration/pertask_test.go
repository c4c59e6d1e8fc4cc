package integration_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestAJobWaitsForMemoryThatAnotherHasAlsoBehindATakeover(t *testing.T) {
	offers, task := functions.Resources{Cores: 2, Memory: 4 << 30}, functions.Resources{Cores: 0.5, Memory: 3 << 30}
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes = counter, 2
	c.Configure = func(config *taskmanager.Config) { config.Offers = offers }
	c.Start()
	c.Ready()
	follow(t, c)
	first, second := c.Job("first", "v1", 2), c.Job("second", "v1", 2)
	first.Placement = functions.Placement{Strategy: functions.PackTasks, PerTask: task}
	second.Namespace, second.Placement = "other", first.Placement
	held := func(job string) {
		t.Helper()
		all, err := c.Jobs.TaskManagers(t.Context())
		if err != nil || len(all) != 2 {
			t.Fatalf("%+v, error %v", all, err)
		}
		for _, m := range all {
			if m.Resources != offers || m.Reserved != task || !slices.Equal(m.Jobs, []string{job}) {
				t.Fatalf("%+v, want %s of %s for job %s", m, task, offers, job)
			}
		}
	}
	c.Deploy(first)
	held("first")

	c.Lead()
	c.Ready()
	follow(t, c)
	c.Call("t/counter", "ann", "1")
	view, err := c.Jobs.Scale(t.Context(), "first", 3, jobmanager.DeployOptions{DryRun: true})
	if err != nil || !strings.Contains(view.Waiting, "without enough memory: 1 missing") {
		t.Fatalf("a third task would wait for %q; error %v", view.Waiting, err)
	}
	view, err = c.Jobs.Deploy(t.Context(), second, jobmanager.DeployOptions{})
	if want := "slots: 2 needed with 0.5 cores and 3GiB each, 0 of 128 are free, and 126 without enough memory"; err != nil || !strings.HasPrefix(view.Waiting, want) {
		t.Fatalf("it waits for %q, want %q; error %v", view.Waiting, want, err)
	}
	if _, err := c.Jobs.Stop(t.Context(), "first"); err != nil {
		t.Fatal(err)
	}
	running(t, c, "second")
	held("second")
}
