package integration_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// fullAt returns a fault that refuses the writes to some files.
func fullAt(part string) func(step, name string) error {
	return func(step, name string) error {
		if step == "write" && strings.Contains(name, part) {
			return syscall.ENOSPC
		}
		return nil
	}
}

func TestPartialStopWithSavepointSaysThatTheJobIsStopped(t *testing.T) {
	for _, file := range []string{"/begun", "/state-", "/s/savepoint"} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, counter)
			c.Deploy(c.Job("job", "v1", 2))
			c.Call("t/counter", "ann", "41")
			c.Fault(fullAt(file))
			_, err := c.Jobs.StopForSuccessor(t.Context(), "job", "s")
			refused(t, err, "savepoint-failed", "no space left", "the job is finished", "was stopped at checkpoint", "weir restart job")
			inState(t, c, "job", jobmanager.Finished)
			c.Fault(nil)
			a, err := c.Jobs.Call(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
			if err != nil || a.AwaitsSuccessor {
				t.Errorf("a request waits for a successor: %+v %v", a, err)
			}
			explained(t, a.Problem, "job-at-rest")
			if _, err := c.Jobs.Restart(t.Context(), "job"); err != nil {
				t.Fatal(err)
			}
			running(t, c, "job")
			if a := c.Call("t/counter", "ann", "1"); string(a.Body) != "42" {
				t.Fatalf("%+v", a)
			}
		})
	}
}

func TestPartialStopWithSavepointOnAFullDiskLeavesTheJobRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		c.Fault(fullAt(""))
		if _, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "s"); err == nil {
			t.Fatal("the stop succeeded")
		}
		c.Fault(nil)
		time.Sleep(time.Minute)
		inState(t, c, "job", jobmanager.Running)
	})
}

func TestPartialStopWithSavepointIsRefusedDuringAnotherSavepoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		copying, saved := make(chan struct{}), make(chan error)
		c.Fault(func(step, name string) error {
			if step == "write" && strings.Contains(name, "/state-") {
				<-copying
			}
			return nil
		})
		go func() { _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "first"); saved <- err }()
		synctest.Wait()
		_, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "second")
		close(copying)
		if err := <-saved; err != nil {
			t.Error(err)
		}
		refused(t, err, "savepoint-in-progress", "savepoint first", "nothing was changed")
		inState(t, c, "job", jobmanager.Running)
	})
}

func TestPartialStopWithSavepointIsRefusedDuringAReplay(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("bob", "later call c")
		r.latency.Store(int64(time.Minute))
		r.counts("waits", r.replay(replayplan.Input{}).Waiting != "", true)
		_, err := r.Jobs.StopWithSavepoint(r.t.Context(), "job", "s")
		refused(r.t, err, "savepoint-failed", "replaying", "nothing was changed")
		_, err = r.Jobs.CreateSavepoint(r.t.Context(), "job", "s")
		refused(r.t, err, "savepoint-failed", "replaying", "nothing was changed")
		time.Sleep(5 * time.Minute)
		inState(r.t, r.Cluster, "job", jobmanager.Running)
		r.ok(r.Jobs.StopWithSavepoint(r.t.Context(), "job", "s")) // the refusals have left the name free
	})
}

func TestPartialResumeSaysThatTheJobWillRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		c.Fault(func(step, name string) error {
			if step == "write" && strings.HasPrefix(name, "jobs/") {
				return syscall.ENOSPC
			}
			return nil
		})
		_, err := c.Jobs.Resume(t.Context(), "job")
		if err == nil || !strings.Contains(err.Error(), "its desired state is now running") {
			t.Errorf("got %v", err)
		}
		c.Fault(nil)
		running(t, c, "job")
	})
}

func TestPartialDivertIsUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := refusedJob(t, "ann", func(r *router.EgressRecord) error {
			if string(r.Topic) == "out" {
				return takesLittle(r)
			}
			return nil
		})
		c.Fault(fullAt("registry/"))
		divert(t, c, jobmanager.Suspended)
		c.Fault(nil)
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if letters := c.Broker.Records("dead"); len(letters) != 0 {
			t.Errorf("a resume has diverted %d records", len(letters))
		}
	})
}

func TestAStopEndsIfAnotherRequestStartsTheJobAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		paused := make(chan error)
		go func() { _, err := c.Jobs.Pause(t.Context(), "job"); paused <- err }()
		synctest.Wait() // the job has stopped, and Pause has yet to look again
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-paused:
			if err != nil {
				refused(t, err, "job-running", "another request")
			}
		case <-time.After(time.Minute):
			t.Fatal("the pause still waits")
		}
	})
}
