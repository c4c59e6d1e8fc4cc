package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// startProcesses is start with TaskManagers that speak over TCP.
func startProcesses(t *testing.T, module runtimetest.Module, taskManagers int) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes = module, taskManagers
	c.Start()
	c.Ready()
	follow(t, c)
	return c
}

// follow waits until every TaskManager has a leader, who has all their slots: before, the tasks of a job may all come to one.
func follow(t testing.TB, c *runtimetest.Cluster) {
	for _, m := range append([]*taskmanager.Manager{c.Tasks}, c.Others...) {
		for connected := false; !connected && t.Context().Err() == nil; {
			time.Sleep(time.Millisecond)
			_, connected = m.Leader()
		}
	}
	for known := 0; known < c.Processes && t.Context().Err() == nil; {
		time.Sleep(time.Millisecond)
		all, err := c.Jobs.TaskManagers(t.Context())
		var problem *router.Problem
		early := c.Apart && errors.As(err, &problem) && problem.Type == "unreachable" // the JobManager may be the last to connect with it
		if err != nil && !early {
			t.Fatal(err)
		}
		known = len(all)
	}
}

func TestACallReachesTheTaskOfItsKeyFromEveryProcess(t *testing.T) {
	c := startProcesses(t, counter, 3)
	c.Deploy(c.Job("job", "v1", 2)) // so that a TaskManager has no task of it
	ways := map[string]router.Dispatch{"jobmanager": c.Jobs.Call, "taskmanager-1": c.Tasks.Dispatch}
	for i, other := range c.Others {
		ways[fmt.Sprintf("taskmanager-%d", i+2)] = other.Dispatch
	}
	n := 0
	for name, dispatch := range ways {
		n++
		for key := range 10 {
			got, err := dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte(strconv.Itoa(key)), Body: []byte("1")})
			if err != nil || string(got.Body) != strconv.Itoa(n) || got.Status != 200 || got.Epoch == 0 {
				t.Fatalf("call %d of key %d, through %s: %+v, %v", n, key, name, got, err)
			}
		}
		if got, err := dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/nobody", Key: []byte("k")}); err != nil || got.Status != 404 {
			t.Errorf("unknown function through %s: %+v, %v", name, got, err)
		}
	}
}

func TestRecordsTakeEffectOnceThoughTaskManagersAreLost(t *testing.T) {
	c := startProcesses(t, chain, 4)
	c.Deploy(c.Job("job", "v1", 4, "t/source"))
	const n = 2000
	for i := range n {
		c.Broker.Produce("in", "s"+strconv.Itoa(i%17), []byte(strconv.Itoa(i)))
		switch {
		case i%400 != 399:
		case i < 1600:
			c.End(i / 400)
		default:
			c.Crash()
			c.Start()
		}
	}
	check(t, wait(t, c, "out", n), n)
}

func TestACallIsTurnedAwayAtOnceWhenNobodyKnowsWhereItsTaskIs(t *testing.T) {
	c := startProcesses(t, counter, 2)
	call := &router.Call{Namespace: "default", Type: "t/nobody", Key: []byte("ann"), Body: []byte("1")}
	for status := 0; status != 404; {
		got, err := c.Tasks.Dispatch(t.Context(), call)
		if err != nil || got.Status != 404 && got.Status != 503 {
			t.Fatalf("%+v, %v", got, err)
		}
		status = got.Status
	}
	c.EndJobManager()
	for {
		got, err := c.Tasks.Dispatch(t.Context(), call) // which has no deadline
		if err != nil || got.Status != 404 && got.Status != 503 {
			t.Fatalf("%+v, %v", got, err)
		}
		if got.Problem != nil && got.Problem.Type == "unreachable" {
			return
		}
	}
}

func TestATaskManagerThatIsToldToEndLosesNoTask(t *testing.T) {
	c := startProcesses(t, chain, 4)
	c.Deploy(c.Job("job", "v1", 4, "t/source"))
	const n = 900
	for i := range n {
		c.Broker.Produce("in", "s"+strconv.Itoa(i%17), []byte(strconv.Itoa(i)))
		if i%300 == 150 {
			c.Drain(1 + i/300)
		}
	}
	check(t, wait(t, c, "out", n), n)
	view, err := c.Jobs.Job(t.Context(), "job")
	if err != nil || view.Restarts != 0 || view.Error != "" {
		t.Errorf("%d restarts, %q, %v: want attempts behind final checkpoints", view.Restarts, view.Error, err)
	}
}

func TestTasksComeToATaskManagerThatIsNew(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes, c.Settle = chain, 2, time.Millisecond
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 6, "t/source")) // three each, or all on the one who is there
	before := attemptOf(t, c, "job")
	c.Add()
	const n = 300
	for i := range n {
		c.Broker.Produce("in", "s"+strconv.Itoa(i%17), []byte(strconv.Itoa(i)))
	}
	for attemptOf(t, c, "job") == before && t.Context().Err() == nil {
		time.Sleep(time.Millisecond)
	}
	check(t, wait(t, c, "out", n), n)
	events, err := c.Jobs.Events(t.Context(), "job", 0, false)
	if moved := slices.ContainsFunc(events, func(e jobmanager.Event) bool { return e.Kind == "moving" }); err != nil || !moved {
		t.Errorf("%+v, %v", events, err)
	}
}
