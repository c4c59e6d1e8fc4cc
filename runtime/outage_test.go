package runtime_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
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

// startWatching runs a job on two TaskManagers of one slot each, of whose first lane nothing gets out. tell is what one of those with a task says of a look for Kafka.
func startWatching(t *testing.T, tasks int, reach func() error) (c *runtimetest.Cluster, tell func(error)) {
	c = runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Modules["v2"], c.Processes = counter, counter, 2
	c.Reach = func(context.Context, functions.Cluster) error { return reach() }
	tells := make(chan func(error), c.Processes)
	c.Configure = func(config *taskmanager.Config) {
		config.Slots = 1
		var opened atomic.Bool
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			egress, err := c.Broker.Egress(r)
			if !opened.Swap(true) {
				egress = &faultyEgress{Egress: egress, lane: func(l router.Lane) router.Lane { return cutLane{l} }}
			}
			return egress, err
		}
		config.Watch = func(_ context.Context, _ functions.Cluster, tell func(error)) { tells <- tell }
	}
	c.Start()
	c.Ready()
	follow(t, c)
	job := c.Job("job", "v1", tasks)
	job.Restart.Strategy = "none" // which is not asked
	c.Deploy(job)
	c.Call("t/counter", "ann", "1")
	return c, <-tells
}

// viewWhen looks at the job until it is as wanted, and does something before each look.
func viewWhen(t *testing.T, c *runtimetest.Cluster, do func(), wanted func(*jobmanager.JobView) bool) jobmanager.JobView {
	t.Helper()
	for ctx := limited(t); ; {
		do()
		view, err := c.Jobs.Job(ctx, "job")
		if err != nil {
			t.Fatal(err)
		}
		if wanted(&view) {
			return view
		}
	}
}

func TestTasksLeaveATaskManagerThatAloneCannotReachKafka(t *testing.T) {
	c, tell := startWatching(t, 1, func() error { return nil })
	cut := viewWhen(t, c, func() {}, func(*jobmanager.JobView) bool { return true }).TaskStates[0].TaskManager
	view := viewWhen(t, c, func() { tell(errNoRoute) }, func(v *jobmanager.JobView) bool { return v.Attempt > 1 && v.State == jobmanager.Running })
	if view.TaskStates[0].TaskManager == cut || view.Waiting != "" || view.Attempt != 2 {
		t.Errorf("it has left %s: %+v", cut, view)
	}
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Errorf("%+v", got)
	}
	if got := wait(t, c, "out", 2); len(got) != 2 {
		t.Errorf("out has %d records", len(got))
	}
}

func TestADeploymentThatWaitsForOutputIsDoneWhenTasksHaveLeft(t *testing.T) {
	for name, strategy := range map[string]string{"at a barrier": "none", "behind a final epoch": "fixed-delay"} {
		t.Run(name, func(t *testing.T) {
			c, tell := startWatching(t, 1, func() error { return nil })
			c.Call("t/counter", "ann", "1") // no epoch follows a second outbox
			next := c.Job("job", "v2", 1)
			next.Restart.Strategy = strategy
			deployed, ctx := make(chan error, 1), limited(t)
			go func() {
				_, err := c.Jobs.Deploy(ctx, next, jobmanager.DeployOptions{})
				deployed <- err
			}()
			viewWhen(t, c, func() {}, func(v *jobmanager.JobView) bool { return v.Version == 2 })
			viewWhen(t, c, func() { tell(errNoRoute) }, func(v *jobmanager.JobView) bool { return v.Attempt > 1 })
			if err := <-deployed; err != nil {
				t.Fatal(err)
			}
			if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "3" {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestAJobThatIsNoBetterElsewhereSaysWhichKafkaItWaitsFor(t *testing.T) {
	for name, way := range map[string]struct {
		tasks   int
		answers func(look int64) bool // the JobManager
	}{
		"it is down":                      {1, func(int64) bool { return false }},
		"it comes and goes":               {1, func(look int64) bool { return look%2 == 0 }},
		"there is no room for the others": {2, func(int64) bool { return true }},
	} {
		t.Run(name, func(t *testing.T) {
			var looks atomic.Int64
			c, tell := startWatching(t, way.tasks, func() error {
				if !way.answers(looks.Add(1)) {
					return errNoRoute
				}
				return nil
			})
			view := viewWhen(t, c, func() { tell(errNoRoute) }, func(v *jobmanager.JobView) bool { return looks.Load() > 10 || v.Attempt > 1 })
			if view.Attempt > 1 || !strings.Contains(view.Waiting, "does not answer taskmanager-") || !strings.HasSuffix(view.Waiting, ": no route") {
				t.Fatalf("%+v", view)
			}
			if view = viewWhen(t, c, func() { tell(nil) }, func(v *jobmanager.JobView) bool { return v.Waiting == "" }); view.Attempt != 1 {
				t.Errorf("%+v", view)
			}
		})
	}
}
