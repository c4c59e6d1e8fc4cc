package integration_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// startApart is startProcesses with a ResourceManager in a process of its own.
func startApart(t *testing.T, taskManagers int) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes, c.Apart = chain, taskManagers, true
	c.Start()
	c.Ready()
	follow(t, c)
	return c
}

// A job goes on while the ResourceManager is away. What needs slots waits for the next one, which is told what there is; so is one that stays while JobManagers change.
func TestAResourceManagerInAProcessOfItsOwnMayComeAndGo(t *testing.T) {
	c := startApart(t, 3)
	c.Deploy(c.Job("job", "v1", 4, "t/source"))
	sent := 0
	produce := func(n int) {
		t.Helper()
		for range n {
			c.Broker.Produce("in", "s"+strconv.Itoa(sent%17), []byte(strconv.Itoa(sent)))
			sent++
		}
		wait(t, c, "out", sent)
	}
	produce(300)

	c.EndResources()
	produce(300)
	view, err := c.Jobs.Job(t.Context(), "job")
	if err != nil || view.Restarts != 0 || view.State != "running" {
		t.Errorf("without a ResourceManager the job is %s after %d restarts, error %v", view.State, view.Restarts, err)
	}
	_, err = c.Jobs.TaskManagers(t.Context())
	refused(t, err, "unreachable", "ResourceManager")
	_, err = c.Jobs.Scale(t.Context(), "job", 6, jobmanager.DeployOptions{})
	refused(t, err, "unreachable", "nothing was changed")
	c.StartResources()
	for known := 0; known < 3 && t.Context().Err() == nil; time.Sleep(time.Millisecond) {
		all, _ := c.Jobs.TaskManagers(t.Context()) // an error says that there is no connection yet
		known = len(all)
	}
	if _, err := c.Jobs.Scale(t.Context(), "job", 6, jobmanager.DeployOptions{}); err != nil {
		t.Error(err)
	}
	produce(300)

	all, err := c.Jobs.TaskManagers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	busy := slices.IndexFunc(all, func(m jobmanager.TaskManagerView) bool { return m.Used > 0 })
	c.EndResources()
	c.End(busy)
	for state := ""; !strings.Contains(state, "ResourceManager cannot be reached"); time.Sleep(time.Millisecond) {
		view, err := c.Jobs.Job(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		state = view.Waiting
	}
	c.StartResources()
	c.Add()
	running(t, c, "job")

	c.Lead()
	running(t, c, "job")
	if _, err := c.Jobs.Scale(t.Context(), "job", 2, jobmanager.DeployOptions{}); err != nil {
		t.Error(err)
	}
	used := 0
	all, err = c.Jobs.TaskManagers(t.Context())
	for i := range all {
		used += all[i].Used
	}
	if err != nil || used != 2 {
		t.Errorf("%d slots are in use after all that, want 2; error %v", used, err)
	}
}
