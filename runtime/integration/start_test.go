package integration_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// slowStart is an ingress that needs time to resolve its offsets, as Kafka's does.
type slowStart struct {
	router.Ingress
	delay    time.Duration
	resolved atomic.Bool
	ready    chan struct{}
}

func (s *slowStart) Run(ctx context.Context) error {
	select {
	case <-time.After(s.delay):
		s.resolved.Store(true)
		s.ready <- struct{}{}
	case <-ctx.Done():
	}
	return s.Ingress.Run(ctx)
}

func (s *slowStart) Ready() <-chan struct{} { return s.ready }
func (s *slowStart) Done() bool             { return false }
func (s *slowStart) Positions() ([]router.Position, bool) {
	if !s.resolved.Load() {
		return nil, false
	}
	return s.Ingress.Positions()
}

// startSlowly returns a cluster, its job, and the number of positions restored by the last attempt.
func startSlowly(t *testing.T, delay time.Duration) (*runtimetest.Cluster, func() *functions.Job, *atomic.Int64) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes, c.Piped = counter, 2, true
	restored := new(atomic.Int64)
	c.Configure = func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			restored.Store(int64(len(r.Positions)))
			in, err := c.Broker.Ingress(r)
			return &slowStart{Ingress: in, delay: delay * time.Duration(1+r.Task), ready: make(chan struct{}, 1)}, err
		}
	}
	c.Start()
	c.Ready()
	time.Sleep(2 * time.Second) // a TaskManager that registered after the deployment would cause a rebalance
	return c, func() *functions.Job {
		job := c.Job("job", "v1", 2, "t/counter")
		job.Checkpoints.Interval = time.Hour
		return job
	}, restored
}

func TestStartOffsetsAreDurableWhenDeployReturns(t *testing.T) {
	for name, edit := range map[string]func(*functions.Ingress){
		"latest":        func(in *functions.Ingress) { in.Start.Type = "latest" },
		"timestamp":     func(in *functions.Ingress) { in.Start.Type = "timestamp" },
		"group-offsets": func(in *functions.Ingress) { in.Start.Type = "group-offsets" },
		"create":        func(in *functions.Ingress) { in.Topics[0].Create = 4 },
		"bounded":       func(in *functions.Ingress) { in.Bounded = &functions.Bound{Type: "latest"} },
	} {
		for _, how := range []string{"new job", "added ingress"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, newJob, restored := startSlowly(t, 300*time.Millisecond)
					if how == "added ingress" {
						c.Deploy(c.Job("job", "v1", 2))
					}
					job := newJob()
					edit(&job.Ingresses[0])
					if view := c.Deploy(job); view.Waiting != "" {
						t.Errorf("deploy waits for %s", view.Waiting)
					}
					c.Crash()
					c.Start()
					running(t, c, "job")
					if n := restored.Load(); n != 4 {
						t.Errorf("recovery found the offsets of %d partitions, want 4", n)
					}
				})
			})
		}
	}
}

func TestAJobWithoutStartOffsetsIsNotRunningAndSaysWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, newJob, _ := startSlowly(t, time.Minute)
		job := newJob()
		job.Ingresses[0].Start.Type = "latest"
		deployed, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
		if err != nil || !strings.Contains(deployed.Waiting, "offsets of ingress in") {
			t.Fatalf("deploy: %+v, %v", deployed, err)
		}
		for _, leader := range []string{"first", "second"} {
			view, err := c.Jobs.Job(t.Context(), "job")
			if err != nil || view.State == jobmanager.Running || view.Waiting != deployed.Waiting {
				t.Fatalf("%s leader: job is %s and waits for %q, %v", leader, view.State, view.Waiting, err)
			}
			c.EndJobManager()
			c.Lead()
			time.Sleep(20 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Running || view.Waiting != "" {
			t.Errorf("job is %s and waits for %q, %v", view.State, view.Waiting, err)
		}
	})
}
