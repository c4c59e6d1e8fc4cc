package sim_test

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
)

const (
	staggerLimit = 30 * time.Second
	loopStep     = 50 * time.Millisecond
)

var loopJobs = []string{"a", "b", "culprit", "d"}

// crashLoop runs jobs of which one kills its processes soon after each start.
type crashLoop struct {
	*runtimetest.Cluster
	t      *testing.T
	issued int

	mu  sync.Mutex
	log strings.Builder
}

func (c *crashLoop) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

func (c *crashLoop) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

func startCrashLoop(t *testing.T, processes, parallelism int) *crashLoop {
	c := &crashLoop{t: t, Cluster: runtimetest.New(t, runtimetest.NewBroker(2, append(slices.Clone(loopJobs), "out", "dead")...))}
	c.Log, c.Piped, c.Processes = c, true, processes
	c.ConfigureJobs = func(config *jobmanager.Config) { config.Stagger = staggerLimit }
	for _, name := range loopJobs {
		c.Modules[name] = runtimetest.Module{{Type: "t/" + name, States: []string{"n"}, Run: countWork}}
	}
	c.Start()
	c.AwaitTaskManagers()
	for _, name := range loopJobs {
		job := c.Job(name, name, parallelism, "t/"+name)
		job.Ingresses[0].Topics[0].Topic, job.Restart.Delay = name, loopStep
		c.Deploy(job)
	}
	return c
}

func (c *crashLoop) view(job string) jobmanager.JobView {
	view, err := c.Jobs.Job(c.t.Context(), job)
	if err != nil {
		c.t.Fatal(err)
	}
	return view
}

// await returns how long the jobs took to run.
func (c *crashLoop) await(jobs ...string) time.Duration {
	began := time.Now()
	for _, job := range jobs {
		for c.view(job).State != jobmanager.Running {
			if time.Since(began) > staggerLimit+time.Second {
				c.t.Fatalf("%s exceeded the limit of the delay: %+v", job, c.view(job))
			}
			time.Sleep(loopStep)
		}
	}
	return time.Since(began)
}

func (c *crashLoop) produce() {
	for _, job := range loopJobs {
		c.issued++
		c.Broker.Produce(job, "k", []byte(strconv.Itoa(c.issued)))
	}
}

func (c *crashLoop) killServer() {
	c.produce()
	c.Crash()
	c.Start()
	c.Ready()
	time.Sleep(loopStep)
}

func (c *crashLoop) hosts(job string) (names []string) {
	for _, task := range c.view(job).TaskStates {
		names = append(names, task.TaskManager)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c *crashLoop) warned(job string) bool {
	for _, item := range c.view(job).Attention.Items() {
		if item.Code == "processes-dying" {
			return true
		}
	}
	return false
}

// finish checks that every record was processed once, and that the crash loop is forgotten.
func (c *crashLoop) finish() {
	c.await(loopJobs...)
	time.Sleep(11 * time.Minute)
	if n := c.Broker.Count("out"); n != c.issued {
		c.t.Errorf("%d records made %d results", c.issued, n)
	}
	if slices.ContainsFunc(loopJobs, c.warned) {
		c.t.Error("a warning has outlasted the crash loop")
	}
}

func TestAnOperatorCanPauseAJobThatKeepsKillingTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCrashLoop(t, 1, 1)
		for range 2 {
			c.killServer()
			if took := c.await(loopJobs...); took > 4*loopStep || c.warned("a") {
				t.Fatalf("an ordinary kill delayed the jobs by %v, or raised a warning", took)
			}
		}
		var took time.Duration
		for range 12 {
			c.killServer()
			took = c.await("culprit")
		}
		if took < staggerLimit/4-time.Second || !c.warned("culprit") {
			t.Fatalf("the last restart took %v: %+v", took, c.view("culprit"))
		}
		if !strings.Contains(c.logged(), "jobs=a,b,culprit,d\n") {
			t.Errorf("the log lacks the jobs of the first death:\n%s", c.logged())
		}
		c.killServer()
		if _, err := c.Jobs.Pause(t.Context(), "culprit"); err != nil {
			t.Fatal(err)
		}
		c.await("a", "b", "d")
		if view := c.view("culprit"); view.State != jobmanager.Suspended || view.Waiting != "" {
			t.Fatalf("after the pause: %+v", view)
		}
		if _, err := c.Jobs.Resume(t.Context(), "culprit"); err != nil || c.await("culprit") > time.Second {
			t.Fatalf("a user's request did not start the job at once: %v", err)
		}
		c.finish()
	})
}

func TestGracefulShutdownsAreNotDeathsEvenForAFailingJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCrashLoop(t, 1, 1)
		c.Stop()
		c.Configure = func(config *taskmanager.Config) {
			config.State = func(context.Context, *taskmanager.StateRequest) (statestore.Backend, error) { return nil, os.ErrClosed }
		}
		for range 5 {
			c.Start()
			time.Sleep(3 * time.Second)
			if view := c.view("culprit"); view.State == jobmanager.Running || slices.ContainsFunc(loopJobs, c.warned) {
				t.Fatalf("the job runs without its state, or a shutdown counted as a death: %+v", view)
			}
			c.Stop()
		}
		c.Start()
	})
}

func TestAWaitingJobKeepsItsTurnIfTheServerDiesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCrashLoop(t, 1, 1)
		for range 8 {
			c.await(loopJobs...)
			c.killServer()
		}
		began, started := time.Now(), map[string]time.Duration{}
		for len(started) < len(loopJobs) && time.Since(began) < staggerLimit+2*time.Second {
			time.Sleep(time.Second)
			for _, job := range loopJobs {
				if started[job] == 0 && c.view(job).State == jobmanager.Running {
					started[job] = time.Since(began)
				}
			}
			if len(started) == 2 && time.Since(began) < staggerLimit*2/3 {
				c.killServer()
			}
		}
		turns := map[time.Duration]bool{}
		for _, at := range started {
			turns[at] = true
		}
		if len(turns) != len(loopJobs) {
			t.Fatalf("the jobs started after %v", started)
		}
		c.finish()
	})
}

func TestJobsWhoseTaskManagersKeepDyingArePlacedApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCrashLoop(t, len(loopJobs), len(loopJobs))
		killCulprit := func() {
			c.produce()
			number, _ := strconv.Atoi(strings.TrimPrefix(c.hosts("culprit")[0], "taskmanager-"))
			c.Add()
			time.Sleep(2 * time.Second)
			c.End(number - 1)
			time.Sleep(time.Second)
			c.await(loopJobs...)
		}
		for range 3 {
			killCulprit()
		}
		time.Sleep(2 * time.Minute) // a rebalance would have happened
		attempt := c.view("a").Attempt
		var used []string
		for _, job := range loopJobs {
			used = append(used, c.hosts(job)...)
		}
		if len(used) != len(loopJobs) || len(slices.Compact(slices.Sorted(slices.Values(used)))) != len(loopJobs) {
			t.Fatalf("the jobs are on %v", used)
		}
		killCulprit()
		if c.view("a").Attempt != attempt || !strings.Contains(c.logged(), "jobs=culprit\n") {
			t.Errorf("the next death did not single out its job:\n%s", c.logged())
		}
		c.finish()
	})
}
