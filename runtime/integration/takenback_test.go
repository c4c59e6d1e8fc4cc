package integration_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestTheRestartStrategyOfAVersionGoesWithIt(t *testing.T) {
	var c *runtimetest.Cluster
	c = wired(t, counter, func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			if r.Tasks == 3 {
				return nil, errors.New("no such thing")
			}
			return c.Broker.Ingress(r)
		}
	})
	var refuses atomic.Bool
	c.Broker.Publish = func(string, uint64) error {
		if refuses.Swap(false) {
			return errors.New("the broker is away")
		}
		return nil
	}
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	next := c.Job("job", "v1", 3, "t/counter")
	next.Restart.Strategy = "none"
	if view, err := c.Jobs.Deploy(t.Context(), next, jobmanager.DeployOptions{}); err == nil {
		t.Fatalf("deployed %+v", view)
	}
	running(t, c, "job")
	refuses.Store(true)
	c.Call("t/counter", "ann", "1")
	for c.Broker.Count("out") == 0 {
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State == jobmanager.Failed {
			t.Fatalf("%+v %v", view, err)
		}
	}
}

// Somebody restarts the job while the first checkpoint of a version is written, and the attempt behind that does not start.
func TestAVersionWithACheckpointIsNotTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // a view of the job waits for its tasks, which wait for the disk
		var c *runtimetest.Cluster
		var opened atomic.Int64
		c = wired(t, counter, func(config *taskmanager.Config) {
			config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				if opened.Add(1) == 2 {
					return nil, errors.New("no such thing")
				}
				return c.Broker.Ingress(r)
			}
		})
		var writes atomic.Bool
		c.Fault(func(step, name string) error {
			if step == "write" && strings.Contains(name, "/data/") && !writes.Swap(true) {
				_, err := c.Jobs.Restart(t.Context(), "job")
				return err
			}
			return nil
		})
		c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		running(t, c, "job")
		if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "1" || opened.Load() != 3 {
			t.Errorf("%+v in attempt %d", got, opened.Load())
		}
	})
}

// unsteady is a cluster that may fail to start as many tasks as failing says.
func unsteady(t *testing.T) (c *runtimetest.Cluster, failing *atomic.Int64) {
	failing = &atomic.Int64{}
	c = wired(t, counter, func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			if r.Tasks == int(failing.Load()) {
				return nil, errors.New("no such thing")
			}
			return c.Broker.Ingress(r)
		}
	})
	return c, failing
}

func TestAJobThatWasDownStaysSoWhenItsNextVersionIsTakenBack(t *testing.T) {
	c, failing := unsteady(t)
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	for _, rest := range []struct {
		verb  func(context.Context, string) (jobmanager.JobView, error)
		state jobmanager.JobState
	}{{c.Jobs.Cancel, jobmanager.Canceled}, {c.Jobs.Stop, jobmanager.Finished}, {c.Jobs.Pause, jobmanager.Suspended}} {
		if _, err := rest.verb(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		failing.Store(3)
		if view, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 3, "t/counter"), jobmanager.DeployOptions{}); err == nil || !strings.Contains(err.Error(), "remains stopped") {
			t.Fatalf("deployed %+v: %v", view, err)
		}
		for range 100 { // a moment after the answer nothing has begun
			if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != rest.state || view.Version != 1 {
				t.Fatalf("the job was %s, and is %+v: %v", rest.state, view, err)
			}
		}
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		running(t, c, "job")
	}
}

func TestARollbackThatFailsOnceCanBeTriedAgain(t *testing.T) {
	c, failing := unsteady(t)
	for parallelism := 1; parallelism <= 3; parallelism++ {
		c.Deploy(c.Job("job", "v1", parallelism, "t/counter"))
	}
	failing.Store(2)
	if view, err := c.Jobs.Rollback(t.Context(), "job"); err == nil {
		t.Fatalf("rolled back to %+v", view)
	}
	failing.Store(0)
	running(t, c, "job")
	if view, err := c.Jobs.Rollback(t.Context(), "job"); err != nil || view.Version != 2 {
		t.Fatalf("rolled back to %+v: %v", view, err)
	}
}

func TestAFunctionStaysItsJobsUntilTheVersionWithoutItHasRun(t *testing.T) {
	var c *runtimetest.Cluster
	other := func() error {
		_, err := c.Jobs.Deploy(limited(t), c.Job("other", "spare", 1), jobmanager.DeployOptions{})
		return err
	}
	meanwhile := make(chan error, 1)
	spare := runtimetest.Module{{Type: "t/spare", Run: func(*runtimetest.Call) error { return nil }}}
	c = wired(t, slices.Concat(counter, spare), func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			if r.Tasks == 2 {
				meanwhile <- other()
				return nil, errors.New("no such thing")
			}
			return c.Broker.Ingress(r)
		}
	})
	c.Modules["v2"], c.Modules["spare"] = counter, spare
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v2", 2, "t/counter"), jobmanager.DeployOptions{})
	refused(t, err, "version-does-not-run")
	refused(t, <-meanwhile, "function-taken", "t/spare", "job job")
	running(t, c, "job")
	refused(t, other(), "function-taken", "t/spare", "job job")
	c.Deploy(c.Job("job", "v2", 1, "t/counter"))
	if err := other(); err != nil {
		t.Errorf("the version without the function runs: %v", err)
	}
}
