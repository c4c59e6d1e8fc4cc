package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestADeploymentWhoseCallerGoesAwayGoesOn(t *testing.T) {
	gate := make(chan struct{})
	loading := make(chan struct{})
	loads := sync.OnceFunc(func() { close(loading) })
	var c *runtimetest.Cluster = wired(t, counter, func(config *taskmanager.Config) {
		config.Modules = func(_ context.Context, m *functions.Module) (taskmanager.Module, error) {
			if m.Digest == "v2" {
				loads()
				<-gate
			}
			return counter, nil
		}
	})
	open := closer(t, gate)
	c.Modules["v2"] = counter
	c.Deploy(c.Job("job", "v1", 2))
	ctx, leave := context.WithCancel(t.Context())
	go func() { <-loading; leave() }()
	if _, err := c.Jobs.Deploy(ctx, c.Job("job", "v2", 2), jobmanager.DeployOptions{}); !errors.Is(err, context.Canceled) {
		t.Fatalf("%v", err)
	}
	open()
	for {
		view, err := c.Jobs.Job(limited(t), "job")
		if err != nil {
			t.Fatal(err)
		}
		if view.Version == 2 {
			return
		}
	}
}

func TestASwitchWhoseCheckpointFailsIsTriedAgain(t *testing.T) {
	for failures, restarts := range map[int64]bool{1: false, 10: true} { // the tenth in a row ends the attempt
		synctest.Test(t, func(t *testing.T) {
			c := startInFiles(t, counter)
			c.Modules["v2"] = counter
			c.Deploy(c.Job("job", "v1", 2))
			c.Call("t/counter", "ann", "1")
			failing(c, "write", "/data/", failures, syscall.ENOSPC)
			view, err := c.Jobs.Deploy(limited(t), c.Job("job", "v2", 2), jobmanager.DeployOptions{})
			if err != nil || view.Restarted != restarts {
				t.Fatalf("%d failures: %+v %v", failures, view, err)
			}
		})
	}
}

func TestACallOfARemovedFunctionIsTurnedAway(t *testing.T) {
	c := start(t, runtimetest.Module{counter[0], {Type: "t/other", Run: func(c *runtimetest.Call) error { c.Reply([]byte("x")); return nil }}})
	c.Modules["v2"] = counter
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/other", "ann", "1")
	c.Deploy(c.Job("job", "v2", 1))
	a, err := c.Tasks.Dispatch(limited(t), &router.Call{Namespace: "default", Type: "t/other", Key: []byte("a"), Body: []byte("b")})
	view, _ := c.Jobs.Job(t.Context(), "job")
	if err != nil || a.Status != 404 && a.Status != 503 || view.State != jobmanager.Running || view.Attempt != 1 {
		t.Fatalf("%+v %v: %+v", a, err, view)
	}
}

func TestAMessageForARemovedFunctionIsDeadLettered(t *testing.T) {
	c := start(t, runtimetest.Module{counter[0], {Type: "t/other", Run: func(c *runtimetest.Call) error { return errors.New("later") }}})
	c.Modules["v2"] = counter
	job := c.Job("job", "v1", 1, "t/other")
	job.Modules[0].Retry = functions.Retry{Attempts: 5, Backoff: 2 * time.Second, MaxBackoff: 2 * time.Second}
	c.Deploy(job)
	c.Broker.Produce("in", "ann", []byte("1"))
	for {
		v, _ := c.Jobs.Job(t.Context(), "job")
		if v.In == 1 {
			break
		}
	}
	next := c.Job("job", "v2", 1, "t/counter")
	next.Ingresses[0].Topics[0].Targets = job.Ingresses[0].Topics[0].Targets
	next.Ingresses[0].Topics[0].Targets = append([]functions.TypeName(nil), next.Ingresses[0].Topics[0].Targets...)
	c.Deploy(next)
	letters := wait(t, c, "dead", 1)
	view, _ := c.Jobs.Job(t.Context(), "job")
	if view.Attempt != 1 {
		t.Fatalf("%+v %+v", letters, view)
	}
}

func TestADeploymentDuringARestartIsAnswered(t *testing.T) {
	gate := make(chan struct{})
	loading := make(chan struct{})
	loads := sync.OnceFunc(func() { close(loading) })
	c := wired(t, counter, func(config *taskmanager.Config) {
		config.Modules = func(_ context.Context, m *functions.Module) (taskmanager.Module, error) {
			if m.Digest == "v2" {
				loads()
				<-gate
			}
			return counter, nil
		}
	})
	open := closer(t, gate)
	c.Modules["v2"], c.Modules["v3"] = counter, counter
	c.Deploy(c.Job("job", "v1", 2))
	answered := make(chan error, 1)
	go func() {
		_, err := c.Jobs.Deploy(limited(t), c.Job("job", "v2", 2), jobmanager.DeployOptions{})
		answered <- err
	}()
	<-loading
	if _, err := c.Jobs.Restart(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	open()
	err := <-answered
	if errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%v", err)
	}
	if _, err := c.Jobs.Deploy(limited(t), c.Job("job", "v3", 2), jobmanager.DeployOptions{}); err != nil {
		t.Fatal(err)
	}
}

func TestADeploymentGoesOnWhenTheVersionBeforeFailsOnItsWayOut(t *testing.T) {
	synctest.Test(t, goesOnWhenBeforeFails)
}

func goesOnWhenBeforeFails(t *testing.T) {
	c := startInFiles(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "1")
	failing(c, "write", "/data/", 1, syscall.ENOSPC)
	view, err := c.Jobs.Deploy(limited(t), c.Job("job", "v1", 3), jobmanager.DeployOptions{})
	if err != nil || view.Version != 2 {
		t.Fatalf("%+v %v", view, err)
	}
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Fatalf("%+v", got)
	}
}

func TestADeploymentThatFindsNoSlotsLeavesTheRunningVersionAlone(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/counter", "ann", "1")
	deploy := func(name string, parallelism int) error {
		job := c.Job(name, "v1", parallelism)
		job.Namespace = name
		_, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
		return err
	}
	refused(t, deploy("job", taskmanager.DefaultSlots+2), "no-slots", "66 slots needed", "2 missing", "version 1 is still running")
	if _, err := c.Jobs.SetQuota(t.Context(), "job", functions.Quota{Slots: 2}); err != nil {
		t.Fatal(err)
	}
	refused(t, deploy("job", 3), "quota-exceeded", "would use 3")
	if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.State != jobmanager.Running || job.Attempt != 1 || job.Version != 1 {
		t.Fatalf("%+v %v", job, err)
	}
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Fatalf("%+v", got)
	}
	refused(t, deploy("new", taskmanager.DefaultSlots+1), "no-slots")
	_, err := c.Jobs.Job(t.Context(), "new")
	refused(t, err, "unknown-job")
}

func TestAVersionThatFailsToStartIsTakenBack(t *testing.T) {
	synctest.Test(t, failsToStart)
}

func failsToStart(t *testing.T) {
	var c *runtimetest.Cluster
	c = wired(t, counter, func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			if r.Tasks == 3 {
				return nil, errors.New("no such thing")
			}
			return c.Broker.Ingress(r)
		}
	})
	c.Deploy(c.Job("job", "v1", 2, "t/counter"))
	c.Call("t/counter", "ann", "1")
	for range 21 { // more than are kept of a job
		fails := c.Job("job", "v1", 3, "t/counter")
		fails.Restart.Strategy = "none"
		if view, err := c.Jobs.Deploy(t.Context(), fails, jobmanager.DeployOptions{}); err == nil {
			t.Fatalf("deployed %+v", view)
		}
	}
	running(t, c, "job")
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Fatalf("%+v", got)
	}
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	if view, err := c.Jobs.Rollback(t.Context(), "job"); err != nil || view.Version != 1 {
		t.Fatalf("rolled back to a version that never ran: %+v %v", view, err)
	}
}

// It runs in a bubble, whose clock moves on only when all else stands.
func TestAVersionWhoseBrokerDoesNotAnswerLeavesTheRunningOneAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answers atomic.Pointer[time.Time]
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = counter
		c.Configure = func(config *taskmanager.Config) {
			config.Reach = func(ctx context.Context, cluster functions.Cluster) error {
				if cluster.Address != "elsewhere" {
					return nil
				}
				select {
				case <-time.After(time.Until(*answers.Load())):
					return nil
				case <-ctx.Done():
					return errors.New("connection refused")
				}
			}
		}
		c.Start()
		c.Ready()
		c.Deploy(c.Job("job", "v1", 1))
		c.Call("t/counter", "ann", "1")
		next := c.Job("job", "v1", 2)
		next.Egresses[0].Cluster.Address = "elsewhere"
		began := time.Now()
		late := began.Add(time.Hour)
		answers.Store(&late)
		_, err := c.Jobs.Deploy(t.Context(), next, jobmanager.DeployOptions{})
		refused(t, err, "broker-away", "kafka at elsewhere does not answer taskmanager-1: connection refused", "version 1 is still running")
		if waited := time.Since(began); waited > time.Minute {
			t.Errorf("it took %v", waited)
		}
		if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.State != jobmanager.Running || job.Attempt != 1 || job.Version != 1 {
			t.Fatalf("%+v %v", job, err)
		}
		if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
			t.Fatalf("%+v", got)
		}
		soon := time.Now().Add(5 * time.Second)
		answers.Store(&soon)
		if view := c.Deploy(next); view.Version != 2 || time.Now().Before(soon) {
			t.Errorf("%+v", view)
		}
		if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "3" {
			t.Fatalf("%+v", got)
		}
		c.Stop()
	})
}

// A job that fails over and over is mended by its next version.
// breakable is a cluster whose job fails once, when fail is closed.
func breakable(t *testing.T, fail <-chan struct{}, slots int, reach func(context.Context) error) (c *runtimetest.Cluster) {
	var failed atomic.Bool
	c = wired(t, counter, func(config *taskmanager.Config) {
		config.Slots = slots
		config.Reach = func(ctx context.Context, _ functions.Cluster) error { return reach(ctx) }
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			egress, err := c.Broker.Egress(r)
			return &faultyEgress{Egress: egress, run: func(ctx context.Context) error {
				select {
				case <-fail:
				case <-ctx.Done():
				}
				if ctx.Err() == nil && r.Job == "job" && !failed.Swap(true) {
					return errors.New("broken")
				}
				<-ctx.Done()
				return nil
			}}, err
		}
	})
	return c
}

func TestAVersionTakesOverFromOneThatFailsWhileItIsPrepared(t *testing.T) {
	synctest.Test(t, takesOverFromOneThatFails)
}

func takesOverFromOneThatFails(t *testing.T) {
	fail := make(chan struct{})
	var c *runtimetest.Cluster
	c = breakable(t, fail, 2, func(ctx context.Context) error {
		for used := 0; used < 2; { // until slots are kept for it
			all, err := c.Jobs.TaskManagers(ctx)
			if err != nil {
				return err
			}
			used = all[0].Used
			time.Sleep(time.Millisecond)
		}
		close(fail)
		<-ctx.Done()
		return ctx.Err()
	})
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/counter", "ann", "1")
	if view, err := c.Jobs.Deploy(limited(t), c.Job("job", "v1", 2), jobmanager.DeployOptions{}); err != nil || view.Version != 2 {
		t.Fatalf("%+v %v", view, err)
	}
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Fatalf("%+v", got)
	}
}

func TestAVersionThatWaitsForSlotsTakesOverFromNobody(t *testing.T) {
	synctest.Test(t, takesOverFromNobody)
}

func takesOverFromNobody(t *testing.T) {
	fail := make(chan struct{})
	c := breakable(t, fail, 3, func(context.Context) error { close(fail); return nil })
	other := c.Job("other", "v1", 1)
	other.Namespace = "other"
	c.Deploy(other)
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/counter", "ann", "1")
	_, err := c.Jobs.Deploy(limited(t), c.Job("job", "v1", 3), jobmanager.DeployOptions{})
	refused(t, err, "deploy-in-progress")
	for running := false; !running; {
		job, err := c.Jobs.Job(limited(t), "job")
		if err != nil || job.Version != 1 {
			t.Fatalf("%+v %v", job, err)
		}
		running = job.State == jobmanager.Running
		time.Sleep(time.Millisecond)
	}
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Fatalf("%+v", got)
	}
}

// Another JobManager may have read the record that this one wrote in doubt, and run its job.
func TestAJobThatIsMadeAgainBehindAnUnclearRecordIsTheSame(t *testing.T) {
	c := start(t, counter)
	failing(c, "ack", "registry/", 1, syscall.EIO)
	if _, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 2), jobmanager.DeployOptions{}); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the first deployment: %v", err)
	}
	c.Deploy(c.Job("job", "v1", 1))
	lives := map[string]bool{}
	names, err := c.Storage.List(t.Context(), "registry/job/")
	if err != nil || len(names) != 2 {
		t.Fatalf("records %q: %v", names, err)
	}
	for _, name := range names {
		file, err := c.Storage.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		record := struct{ UID string }{}
		if err := json.NewDecoder(io.NewSectionReader(file, 0, file.Size())).Decode(&record); err != nil {
			t.Fatal(err)
		}
		lives[record.UID] = true
	}
	if len(lives) != 1 {
		t.Errorf("the records are of %d jobs: %v", len(lives), lives)
	}
}

// The tombstone of a job that was deleted by halves is not to take the next job of that name with it.
func TestAJobMadeBehindATombstoneOutlivesARestart(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	if _, err := c.Jobs.Cancel(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	c.Fault(func(step, name string) error {
		if step == "delete" && strings.HasPrefix(name, "registry/") {
			return syscall.EIO
		}
		return nil
	})
	_ = c.Jobs.Delete(t.Context(), "job") // whether it says so or not, its records stay
	c.Fault(nil)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "5")
	c.Crash()
	c.Start()
	running(t, c, "job")
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "6" {
		t.Fatalf("%+v", got)
	}
}

func TestADeploymentIsRefusedWhileACancelWaitsForTheBroker(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	held := make(chan struct{})
	release := closer(t, held)
	c.Broker.Publish = func(string, uint64) error { <-held; return nil }
	c.Call("t/counter", "ann", "5")
	canceled := make(chan jobmanager.JobState, 1)
	go func() {
		view, _ := c.Jobs.Cancel(t.Context(), "job")
		canceled <- view.State
	}()
	for state := jobmanager.JobState(""); state != jobmanager.Cancelling && t.Context().Err() == nil; {
		view, err := c.Jobs.Job(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		state = view.State
	}
	_, err := c.Jobs.Restart(t.Context(), "job")
	refused(t, err, "deploy-in-progress", "after it has stopped")
	_, err = c.Jobs.Deploy(limited(t), c.Job("job", "v1", 1), jobmanager.DeployOptions{})
	refused(t, err, "deploy-in-progress", "after it has stopped")
	release()
	if state := <-canceled; state != jobmanager.Canceled {
		t.Errorf("the job is %s", state)
	}
	c.Deploy(c.Job("job", "v1", 1))
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "6" {
		t.Errorf("%+v", got)
	}
}

func TestARollbackTakesNoFunctionFromAnotherJob(t *testing.T) {
	c := start(t, counter)
	c.Modules["other"] = runtimetest.Module{{Type: "t/other", States: []string{"n"}, Run: counter[0].Run}}
	c.Deploy(c.Job("job", "v1", 1))
	c.Deploy(c.Job("job", "other", 1))
	c.Deploy(c.Job("next", "v1", 1))
	_, err := c.Jobs.Rollback(t.Context(), "job")
	refused(t, err, "function-taken", "function t/counter belongs to job next")
}

func TestAJobIsThereThoughWhoDeploysItGoesAway(t *testing.T) {
	c := start(t, counter)
	ctx, leave := context.WithCancel(t.Context())
	c.Fault(func(_, name string) error {
		if strings.HasPrefix(name, "registry/") {
			leave()
		}
		return nil
	})
	if _, err := c.Jobs.Deploy(ctx, c.Job("job", "v1", 1), jobmanager.DeployOptions{}); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	running(t, c, "job")
	c.Stop()
}
