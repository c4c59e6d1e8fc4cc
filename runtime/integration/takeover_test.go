package integration_test

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// reconcile is how long a takeover may take on a machine with other work, before it is none.
const reconcile = time.Minute

// attemptOf waits until a job runs, and gives the number of its attempt.
func attemptOf(t *testing.T, c *runtimetest.Cluster, job string) uint64 {
	t.Helper()
	c.Ready()
	for {
		view, err := c.Jobs.Job(t.Context(), job)
		if err != nil {
			t.Fatal(err)
		}
		if view.State == jobmanager.Running {
			return view.Attempt
		}
		time.Sleep(time.Millisecond)
	}
}

func TestAJobManagerThatLeadsTakesOverTasksThatRun(t *testing.T) {
	for name, old := range map[string]func(*runtimetest.Cluster){
		"the one before has ended":           (*runtimetest.Cluster).EndJobManager,
		"the one before does not know of it": func(*runtimetest.Cluster) {},
	} {
		t.Run(name, func(t *testing.T) {
			c := startProcesses(t, chain, 3)
			c.Reconcile = reconcile
			c.Deploy(c.Job("job", "v1", 3, "t/source"))
			before := attemptOf(t, c, "job")
			const leaders, records = 8, 300
			for n := range leaders {
				for i := range records {
					if i == records/2 {
						old(c)
					}
					c.Broker.Produce("in", "s"+strconv.Itoa(i%17), []byte(strconv.Itoa(n*records+i)))
				}
				c.Lead()
				if after := attemptOf(t, c, "job"); after != before {
					t.Fatalf("attempt %d became %d under leader %d", before, after, n+2)
				}
			}
			check(t, wait(t, c, "out", leaders*records), leaders*records)
		})
	}
}

// oneEach is a job with a task in each of three TaskManagers: they have no room for more, so that it waits for the last one to come.
func oneEach(t *testing.T) *runtimetest.Cluster {
	t.Helper()
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"], c.Processes = counter, 3
	c.Configure = func(config *taskmanager.Config) { config.Slots = 1 }
	c.Start()
	c.Ready()
	follow(t, c)
	c.Deploy(c.Job("job", "v1", 3))
	return c
}

func TestCallsGoOnWithoutAJobManager(t *testing.T) {
	c := oneEach(t)
	c.Reconcile = reconcile
	before := attemptOf(t, c, "job")
	c.EndJobManager()
	answers := make(chan string, 50)
	for i := range cap(answers) {
		go func() {
			got, err := c.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte(strconv.Itoa(i)), Body: []byte("7")})
			answers <- fmt.Sprintf("%s %d %v", got.Body, got.Status, err)
		}()
	}
	c.Lead()
	for range cap(answers) {
		if got := <-answers; got != "7 200 <nil>" {
			t.Errorf("answer %s", got)
		}
	}
	if after := attemptOf(t, c, "job"); after != before {
		t.Errorf("attempt %d became %d", before, after)
	}
}

func TestTasksThatNobodyKnowsAreEnded(t *testing.T) {
	c := oneEach(t)
	before := attemptOf(t, c, "job")
	c.EndJobManager()
	c.End(1)
	c.Add()
	c.Lead()
	if after := attemptOf(t, c, "job"); after != before+1 {
		t.Errorf("attempt %d became %d", before, after)
	}
	for connected := false; !connected; { // the other one may have all tasks before this one comes
		_, connected = c.Tasks.Leader()
	}
	for i := range 20 {
		if got := c.Call("t/counter", strconv.Itoa(i), "1"); got.Status != 200 || string(got.Body) != "1" {
			t.Errorf("%+v", got)
		}
	}
}

func TestATaskManagerWithoutALeaderRunsOnForAWhileThenEndsItsTasksAndRegistersAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const grace = 30 * time.Second
		var invoked atomic.Int64
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = runtimetest.Module{{Type: "t/pass", Run: func(c *runtimetest.Call) error {
			invoked.Add(1)
			c.Put("out", c.Key, c.Value)
			return nil
		}}}
		network := runtime.Local()
		var leader []*wire.Endpoint
		c.Join = func(name string) *wire.Endpoint {
			if name != runtime.JobManager && name != runtime.ResourceManager {
				return network.Join(name)
			}
			leader = append(leader, network.Join(runtime.LeaderName(name, 1)))
			return leader[len(leader)-1]
		}
		c.Start()
		c.Ready()
		c.Deploy(c.Job("job", "v1", 2, "t/pass"))
		time.Sleep(quiet)
		for _, e := range leader {
			network.Leave(e)
		}
		n := 0
		for _, pause := range []time.Duration{grace - time.Second, 3 * time.Second} { // a record within it, and one behind
			time.Sleep(pause)
			n = feed(c, n, 1)
			synctest.Wait()
			if invoked.Load() != 1 || c.Broker.Count("out") != 0 {
				t.Fatalf("of %d records %d have run and %d are out, want 1 and none", n, invoked.Load(), c.Broker.Count("out"))
			}
		}
		resources := network.Join("resourcemanager/2")
		jobs := leads(t, network.Join("jobmanager/2"), jobmanager.Config{Storage: c.Storage})
		if offer := expect[*wire.Offer](t, resources); offer.Slots != taskmanager.DefaultSlots || offer.Running != 0 {
			t.Errorf("%+v, want all slots free", offer)
		}
		place := wire.Place{Endpoint: "taskmanager-1"}
		resources.Send("jobmanager/2", &wire.Grant{Attempt: expect[*wire.Request](t, resources).Attempt, Places: []wire.Place{place, place}})
		check(t, wait(t, c, "out", n), n)
		if view, err := jobs.Job(t.Context(), "job"); err != nil || view.Attempt != 2 {
			t.Errorf("%+v, %v", view, err)
		}
	})
}

// Its record may be one that the next leader has not read.
func TestAWishIsNotAcknowledgedByALeaderThatWasReplacedMeanwhile(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	var asked atomic.Int64
	c.Superseded = func(uint64) bool { return asked.Add(1) == 2 }
	c.Modules["v1"], c.Processes = counter, 2
	c.Start()
	c.Ready()
	asked.Store(2)
	c.Deploy(c.Job("job", "v1", 1))
	if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	for _, wish := range []func() error{
		func() error { _, err := c.Jobs.Stop(t.Context(), "job"); return err },
		func() error { return c.Jobs.Delete(t.Context(), "job") },
		func() error {
			_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 1), jobmanager.DeployOptions{})
			return err
		},
	} {
		asked.Store(0)
		refused(t, wish(), "not-leader")
	}
}
