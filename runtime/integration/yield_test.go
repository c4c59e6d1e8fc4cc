package integration_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

// startConfigured starts a single server with the counter module.
func startConfigured(t *testing.T, configure func(*runtimetest.Cluster, *taskmanager.Config)) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Configure = func(config *taskmanager.Config) { configure(c, config) }
	c.Start()
	c.Ready()
	return c
}

func oneSlot(_ *runtimetest.Cluster, config *taskmanager.Config) { config.Slots = 1 }

// onDemand returns a counter in a namespace of its name, which sleeps by itself only after an hour.
func onDemand(c *runtimetest.Cluster, name string, targets ...string) *functions.Job {
	job := c.Job(name, "v1", 1, targets...)
	job.Namespace, job.Autoscale = name, &functions.Autoscale{Max: 1, IdleAfter: time.Hour}
	return job
}

func incrementIn(t *testing.T, c *runtimetest.Cluster, namespace string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	a, err := c.Jobs.Call(ctx, &router.Call{Namespace: namespace, Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
	if err != nil || string(a.Body) != strconv.Itoa(want) {
		t.Fatalf("%s: got %s, %v, %v; want %d", namespace, a.Body, a.Problem, err, want)
	}
}

func TestAnIdleJobSleepsEarlyOnlyIfAnotherNeedsItsSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, oneSlot)
		c.Deploy(onDemand(c, "job"))
		stateAfter(t, c, time.Minute, "job", jobmanager.Running)
		c.Deploy(onDemand(c, "other"))
		if view := stateAfter(t, c, time.Minute, "job", jobmanager.Sleeping); !strings.Contains(view.Cause, "another job needs its slots") {
			t.Errorf("cause: %s", view.Cause)
		}
		for n := 1; n <= 3; n++ {
			incrementIn(t, c, "job", n)
			incrementIn(t, c, "other", n)
		}
		always := onDemand(c, "always")
		always.Autoscale = nil
		c.Deploy(always)
		_, err := c.Jobs.Deploy(t.Context(), onDemand(c, "late"), jobmanager.DeployOptions{})
		refused(t, err, "no-slots")
	})
}

func TestABusyJobKeepsItsSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, oneSlot)
		c.Deploy(onDemand(c, "feed", "t/counter"))
		job := onDemand(c, "job")
		job.Checkpoints.Interval = time.Minute // so only its tasks know that it has work
		job.Ingresses = onDemand(c, "job", "t/counter").Ingresses
		c.Deploy(job)
		for range 500 {
			c.Broker.Produce("in", "ann", []byte("1"))
			time.Sleep(20 * time.Millisecond)
		}
		view := stateAfter(t, c, 0, "feed", jobmanager.Restarting)
		if !strings.HasPrefix(view.Waiting, "slots: 1 needed") || stateAfter(t, c, 0, "job", jobmanager.Running).Attempt != 1 {
			t.Errorf("%+v", view)
		}
		stateAfter(t, c, 2*time.Second, "feed", jobmanager.Running)
	})
}

func TestAJobThatWokeForRecordsReadsOneBeforeItYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *runtimetest.Cluster, config *taskmanager.Config) {
			config.Slots = 1
			config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				source, err := c.Broker.Ingress(r)
				return &connectingIngress{Ingress: source, ready: make(chan struct{})}, err
			}
		})
		c.Deploy(onDemand(c, "a", "t/counter"))
		c.Deploy(onDemand(c, "b", "t/counter"))
		c.Deploy(onDemand(c, "c"))
		c.Broker.Produce("in", "ann", []byte("1"))
		time.Sleep(10 * time.Second)
		if n := c.Broker.Count("out"); n != 2 {
			t.Errorf("%d of 2 jobs have read the record", n)
		}
	})
}

// connectingIngress returns no records for the first 2 seconds.
type connectingIngress struct {
	router.Ingress
	ready     chan struct{}
	connected atomic.Bool
}

func (i *connectingIngress) Ready() <-chan struct{} { return i.ready }

func (i *connectingIngress) Poll(limit int) *router.Fetch {
	if !i.connected.Load() {
		return nil
	}
	return i.Ingress.Poll(limit)
}

func (i *connectingIngress) Run(ctx context.Context) error {
	defer time.AfterFunc(2*time.Second, func() {
		i.connected.Store(true)
		select {
		case i.ready <- struct{}{}:
		case <-ctx.Done():
		}
	}).Stop()
	return i.Ingress.Run(ctx)
}

func TestAnOlderResourceManagerGetsNoOffersOfSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := runtime.Local()
		network.Lacks = func(_, feature string) bool { return feature == wire.FeatureYield }
		c := startConfigured(t, func(c *runtimetest.Cluster, config *taskmanager.Config) { config.Slots, c.Join = 1, network.Join })
		c.Deploy(onDemand(c, "job"))
		_, err := c.Jobs.Deploy(t.Context(), onDemand(c, "other"), jobmanager.DeployOptions{})
		refused(t, err, "no-slots")
	})
}

func TestADeploymentToAFullServerNamesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		budget := membudget.New(membudget.Config{Limit: 1 << 30, Log: slog.New(slog.DiscardHandler), Free: func() int64 {
			if full.Load() {
				return 0
			}
			return 1 << 30
		}})
		go func() { _ = budget.Run(t.Context()) }() // it returns nil
		c := startConfigured(t, func(_ *runtimetest.Cluster, config *taskmanager.Config) { config.Memory = budget })
		c.Deploy(c.Job("job", "v1", 1))
		full.Store(true)
		time.Sleep(10 * time.Second)
		_, err := c.Jobs.Deploy(t.Context(), onDemand(c, "other"), jobmanager.DeployOptions{})
		refused(t, err, "no-slots", "more memory")
		full.Store(false)
		c.Deploy(onDemand(c, "other"))
	})
}

func TestAfterARestartAJobLoadsItsModuleWhenItHasWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loads atomic.Int64
		var missing atomic.Bool
		c := startConfigured(t, func(_ *runtimetest.Cluster, config *taskmanager.Config) {
			load := config.Modules
			config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
				loads.Add(1)
				if missing.Load() {
					return nil, errors.New("no such file")
				}
				return load(ctx, m)
			}
		})
		c.Modules["clocks"] = clocks
		timed := c.Job("timed", "clocks", 1)
		c.Deploy(timed)
		for i := range 3 {
			job := c.Job(fmt.Sprint("job", i), "v1", 2)
			job.Namespace, job.Restart.Delay = job.Name, time.Minute
			c.Deploy(job)
			incrementIn(t, c, job.Name, 1)
		}
		c.Call("t/clock", "ann", "after 90000 - timer")
		c.Crash()
		loads.Store(0)
		c.Start()
		c.Ready()
		stateAfter(t, c, time.Minute, "job0", jobmanager.Running)
		incrementIn(t, c, "job1", 2)
		if n := loads.Load(); n != 1 {
			t.Errorf("%d modules were loaded for one call", n)
		}
		time.Sleep(31 * time.Second)
		if n := c.Broker.Count("out"); n != 5 {
			t.Errorf("%d records; want those of 4 calls and a timer", n)
		}
		missing.Store(true)
		_, _ = c.Jobs.Call(t.Context(), &router.Call{Namespace: "job2", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")}) // it fails
		if view := stateAfter(t, c, time.Second, "job2", jobmanager.Restarting); !strings.Contains(view.Error, "no such file") {
			t.Errorf("%+v", view)
		}
	})
}

func TestASleepingJobShowsAnOutageOfItsInputAndWakesForOtherErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outages, failure := make(chan error), make(chan error)
		c := startConfigured(t, func(c *runtimetest.Cluster, _ *taskmanager.Config) {
			c.ConfigureJobs = func(config *jobmanager.Config) {
				config.AwaitInput = func(ctx context.Context, _ *functions.Job, _ *functions.Ingress, _ []router.Position) error {
					for {
						select {
						case cause := <-outages:
							router.ReportWatch(ctx, cause)
						case err := <-failure:
							return err
						}
					}
				}
			}
		})
		c.Deploy(sleepy(c.Job("job", "v1", 1, "t/counter")))
		outages <- errors.New("no route")
		if view := stateAfter(t, c, time.Minute, "job", jobmanager.Sleeping); view.Stalled != "waiting for ingress in, which is unreachable: no route" || !view.LagUnknown {
			t.Errorf("%+v", view)
		}
		outages <- nil
		if view := stateAfter(t, c, time.Minute, "job", jobmanager.Sleeping); view.Stalled != "" {
			t.Errorf("%+v", view)
		}
		failure <- router.ErrAuth
		stateAfter(t, c, time.Second, "job", jobmanager.Running)
	})
}

func TestAfterARestartACalledJobStartsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := startConfigured(t, func(_ *runtimetest.Cluster, config *taskmanager.Config) {
			open := config.State
			config.Slots = 100
			config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
				if slow.Load() {
					time.Sleep(100 * time.Millisecond)
				}
				return open(ctx, r)
			}
		})
		for i := range 80 {
			job := c.Job(fmt.Sprint("job", i), "v1", 1)
			job.Namespace = job.Name
			c.Deploy(job)
		}
		c.Crash()
		slow.Store(true)
		c.Start()
		c.Ready()
		synctest.Wait()
		managers := succeeds[[]jobmanager.TaskManagerView](t)(c.Jobs.TaskManagers(t.Context()))
		if len(managers[0].Jobs) != 32 {
			t.Fatalf("%d jobs are starting", len(managers[0].Jobs))
		}
		last := 79
		for slices.Contains(managers[0].Jobs, fmt.Sprint("job", last)) {
			last--
		}
		name := fmt.Sprint("job", last)
		_, _ = c.Jobs.Call(t.Context(), &router.Call{Namespace: name, Type: "t/counter", Key: []byte("ann")}) // it is told to retry
		synctest.Wait()
		if now := succeeds[[]jobmanager.TaskManagerView](t)(c.Jobs.TaskManagers(t.Context())); !slices.Contains(now[0].Jobs, name) {
			t.Errorf("%s is not starting", name)
		}
		time.Sleep(time.Second)
		if now := succeeds[[]jobmanager.TaskManagerView](t)(c.Jobs.TaskManagers(t.Context())); len(now[0].Jobs) != 80 {
			t.Errorf("%d jobs run", len(now[0].Jobs))
		}
	})
}

func TestANewJobAvoidsABusyTaskManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
		c.Modules["v1"], c.Processes, c.Piped = counter, 2, true
		c.Modules["slow"] = runtimetest.Module{{Type: "t/slow", Run: func(*runtimetest.Call) error { time.Sleep(100 * time.Millisecond); return nil }}}
		c.Configure = func(config *taskmanager.Config) { config.Slots, config.Offers.Cores = wire.MaxSlots, 1 }
		c.Start()
		c.AwaitTaskManagers()
		placeOf := func(job *functions.Job) string {
			c.Deploy(job)
			return stateAfter(t, c, 0, job.Name, jobmanager.Running).TaskStates[0].TaskManager
		}
		busy := placeOf(c.Job("job", "slow", 1, "t/slow"))
		for range 200 {
			c.Broker.Produce("in", "ann", []byte("x"))
			time.Sleep(100 * time.Millisecond)
		}
		for _, name := range []string{"a", "b"} {
			if placeOf(onDemand(c, name)) == busy {
				t.Errorf("job %s is on the busy TaskManager", name)
			}
		}
		time.Sleep(10 * time.Second)
		if placeOf(onDemand(c, "c")) != busy {
			t.Error("the TaskManager with fewer tasks is still avoided")
		}
	})
}
