package integration_test

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// withSpreadFlows runs the scripted workflow on two TaskManagers.
func withSpreadFlows(t *testing.T, interval time.Duration, test func(*testing.T, erasing)) {
	synctest.Test(t, func(t *testing.T) {
		c := erasing{flows{runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t}}
		c.Modules["v1"], c.Processes, c.Piped, c.Log = scriptedModule(0), 2, true, io.Discard
		c.Configure = func(config *taskmanager.Config) { config.Slots = 1 }
		c.Start()
		c.Ready()
		c.AwaitTaskManagers()
		job := c.job("v1", "t/f")
		job.Checkpoints.Interval = interval
		c.Deploy(job)
		test(t, c)
	})
}

// startHeldRun sends a request without an idempotency key, and holds it as a listener does.
func startHeldRun(t *testing.T, via router.Dispatch, key, script string) *router.Problem {
	for began := time.Now(); ; {
		a, err := via(t.Context(), &router.Call{Namespace: "default", Type: "t/flow", Key: []byte(key), Body: []byte(script)})
		if err != nil {
			t.Error(err)
		}
		if a.Problem == nil || !resend.OutcomeOf(a.Problem.Type).Allows(false) || !resend.Pause(t.Context(), began, resend.Limit) {
			return a.Problem
		}
	}
}

func TestAPlannedRestartFailsNoRequest(t *testing.T) {
	for _, interval := range []time.Duration{0, 20 * time.Second} {
		withSpreadFlows(t, interval, func(t *testing.T, c erasing) {
			var clients sync.WaitGroup
			for i, via := range []router.Dispatch{c.Tasks.Dispatch, c.Others[0].Dispatch, c.Jobs.Call} {
				for n := range 40 {
					clients.Go(func() {
						time.Sleep(time.Duration(n) * 250 * time.Millisecond)
						if p := startHeldRun(t, via, fmt.Sprint(i, "-", n), "nap; call t/f other"); p != nil {
							t.Errorf("interval %v, client %d, request %d: %v", interval, i, n, p)
						}
					})
				}
			}
			c.erase(jobmanager.Erasure{})
			c.erase(jobmanager.Erasure{Purge: true})
			job := c.job("v1", "t/f")
			job.Parallelism = 1
			c.Deploy(job)
			clients.Wait()
		})
	}
}

func TestARequestThatNeverEndsDoesNotPreventARestart(t *testing.T) {
	withSpreadFlows(t, 0, func(t *testing.T, c erasing) {
		ended := make(chan *router.Problem)
		go func() { ended <- startHeldRun(t, c.Tasks.Dispatch, "bob", "wait a") }()
		c.erase(jobmanager.Erasure{})
		if p := <-ended; p == nil || p.Type != "attempt-ended" {
			t.Errorf("got %v", p)
		}
	})
}

func TestANewLeaderEndsTheOldLeadersDrain(t *testing.T) {
	withSpreadFlows(t, 0, func(t *testing.T, c erasing) {
		go c.post("bob", "sleep", "200")
		time.Sleep(time.Second)
		old := c.Jobs
		go func() { _, _ = old.Erase(t.Context(), "job", jobmanager.Erasure{Keys: []string{"ann"}}) }() // it ends with its leader
		time.Sleep(time.Second)
		c.post("cid", "emit", "503 job-not-running")
		c.EndJobManager()
		c.Lead()
		time.Sleep(time.Minute)
		c.post("cid", "emit", "200")
	})
}
