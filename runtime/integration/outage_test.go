package integration_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

var errNoRoute = errors.New("no route")

// cutLane publishes nothing.
type cutLane struct{ router.Lane }

func (cutLane) Publish(ctx context.Context, _ uint64, _ [][]byte) error {
	<-ctx.Done()
	return ctx.Err()
}

// startCut runs a job on two TaskManagers with one slot each. The first has a task and publishes
// nothing. Each TaskManager's checks of Kafka pass if works returns true for its index.
func startCut(t *testing.T, tasks int, works func(index int) bool) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Modules["v2"], c.Processes, c.Piped = counter, counter, 2, true
	c.ConfigureEach = func(index int, config *taskmanager.Config) {
		config.Slots = 1
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			egress, err := c.Broker.Egress(r)
			if index == 0 {
				egress = &faultyEgress{Egress: egress, lane: func(l router.Lane) router.Lane { return cutLane{l} }}
			}
			return egress, err
		}
		config.Watch = func(ctx context.Context, _ functions.Cluster, report func(error)) {
			hosthealth.Poll(func(context.Context) error {
				if works(index) {
					return nil
				}
				return errNoRoute
			})(ctx, report)
		}
	}
	c.Start()
	c.AwaitTaskManagers()
	job := c.Job("job", "v1", tasks)
	job.Restart.Strategy = "none" // a move does not consult it
	c.Deploy(job)
	c.Call("t/counter", "ann", "1")
	return c
}

func viewAfter(t *testing.T, c *runtimetest.Cluster, d time.Duration) jobmanager.JobView {
	t.Helper()
	time.Sleep(d)
	return succeeds[jobmanager.JobView](t)(c.Jobs.Job(t.Context(), "job"))
}

func TestTasksLeaveATaskManagerThatAloneCannotReachKafka(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCut(t, 1, func(index int) bool { return index > 0 })
		if view := viewAfter(t, c, 15*time.Second); view.TaskStates[0].TaskManager != "taskmanager-2" || view.Waiting != "" || view.Attempt != 2 {
			t.Errorf("%+v", view)
		}
		if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
			t.Errorf("%+v", got)
		}
		if got := wait(t, c, "out", 2); len(got) != 2 {
			t.Errorf("out has %d records", len(got))
		}
	})
}

func TestADeploymentThatWaitsForOutputIsDoneWhenTasksHaveLeft(t *testing.T) {
	for name, strategy := range map[string]string{"at a barrier": "none", "after a final checkpoint": "fixed-delay"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCut(t, 1, func(index int) bool { return index > 0 })
				c.Call("t/counter", "ann", "1") // no epoch follows a second outbox
				next := c.Job("job", "v2", 1)
				next.Restart.Strategy = strategy
				c.Deploy(next)
				version := viewAfter(t, c, 0).Version
				synctest.Wait() // the first TaskManager may not know yet that its attempt has ended
				if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "3" || version != 2 {
					t.Errorf("%+v", got)
				}
			})
		})
	}
}

func TestAJobThatIsNoBetterElsewhereSaysWhichKafkaItWaitsFor(t *testing.T) {
	for name, other := range map[string]struct {
		tasks int
		works bool
	}{"it is down": {1, false}, "there is no room elsewhere": {2, true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var healed atomic.Bool
				c := startCut(t, other.tasks, func(index int) bool { return healed.Load() || index > 0 && other.works })
				if view := viewAfter(t, c, time.Minute); view.Attempt > 1 || !strings.HasSuffix(view.Waiting, "does not answer taskmanager-1: no route") {
					t.Fatalf("%+v", view)
				}
				healed.Store(true)
				if view := viewAfter(t, c, 3*time.Second); view.Attempt != 1 || view.Waiting != "" {
					t.Errorf("%+v", view)
				}
			})
		})
	}
}
