package integration_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestASavepointThatIsNotCompletedSaysSo(t *testing.T) {
	synctest.Test(t, notCompleted)
}

func notCompleted(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "41")
	for _, file := range []string{"state", "tasks", "savepoint"} {
		c.Fault(func(step, name string) error {
			if step == "write" && strings.Contains(name, "/"+file) && strings.HasPrefix(name, "savepoints/") {
				return syscall.ENOSPC
			}
			return nil
		})
		_, err := c.Jobs.CreateSavepoint(t.Context(), "job", "no-"+file)
		refused(t, err, "savepoint-failed", "no space left on device")
		c.Fault(nil)
		if a := c.Call("t/counter", "ann", "0"); string(a.Body) != "41" {
			t.Fatalf("the job: %+v", a)
		}
	}
	c.Crash()
	c.Start()
	running(t, c, "job")
	synctest.Wait() // one that its leader could not mark is marked by the next, in background
	views, err := c.Jobs.Savepoints(t.Context())
	if err != nil || len(views) != 3 {
		t.Fatalf("%+v %v", views, err)
	}
	for _, s := range views {
		if s.State != "failed" || s.Error == "" || s.Job != "job" {
			t.Errorf("%+v", s)
		}
		_, err := c.Jobs.Deploy(t.Context(), fork(c, "second", 1), jobmanager.DeployOptions{Savepoint: s.Name})
		refused(t, err, "savepoint-incomplete", s.Name)
		if err := c.Jobs.DeleteSavepoint(t.Context(), s.Name); err != nil {
			t.Error(err)
		}
	}
	if s, err := c.Jobs.CreateSavepoint(t.Context(), "job", "no-state"); err != nil || s.State != "complete" {
		t.Fatalf("%+v %v", s, err)
	}
}

func TestASavepointThatAJobHasStartedFromOutlastsALossOfPower(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	c.Fault(func(step, name string) error {
		if step == "sync" && name == "savepoints/first/savepoint" || step == "directory" && name == "savepoints/first" {
			return syscall.EIO
		}
		return nil
	})
	if s, err := c.Jobs.CreateSavepoint(t.Context(), "job", "first"); err == nil {
		t.Fatalf("without a sync: %+v", s)
	}
	if _, err := c.Jobs.Deploy(t.Context(), fork(c, "second", 1), jobmanager.DeployOptions{Savepoint: "first"}); !errors.Is(err, syscall.EIO) {
		t.Errorf("while its folder cannot be synced: %v", err)
	}
	c.Fault(func(step, name string) error {
		if step == "create" && strings.HasPrefix(name, "savepoints/") {
			return syscall.EROFS
		}
		return nil
	})
	from(t, c, fork(c, "second", 1), "first")
	c.Crash()
	c.Start()
	running(t, c, "second")
	if s, err := c.Jobs.Savepoint(t.Context(), "first"); err != nil || s.State != "complete" {
		t.Errorf("%+v %v", s, err)
	}
}

func TestASavepointWhoseWriterDiesFailsWithTheNextLeader(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "41")
	writing, crash := make(chan struct{}), make(chan struct{})
	c.Fault(func(step, name string) error {
		if step == "write" && strings.Contains(name, "/tasks-") {
			close(writing)
			<-crash
			return errors.New("crashed")
		}
		return nil
	})
	done := make(chan struct{})
	go func() { // ends with the cluster
		defer close(done)
		if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "cut"); err == nil {
			t.Error("a savepoint was completed by a process that died")
		}
	}()
	<-writing
	_, err := c.Jobs.CreateSavepoint(limited(t), "job", "other")
	refused(t, err, "savepoint-in-progress", "savepoint cut of job job")
	refused(t, c.Jobs.DeleteSavepoint(limited(t), "cut"), "savepoint-in-progress", "cut")
	go close(crash)
	c.Crash()
	c.Fault(nil)
	<-done
	c.Start()
	running(t, c, "job")
	for {
		s, err := c.Jobs.Savepoint(t.Context(), "cut")
		if err != nil {
			t.Fatal(err)
		}
		if s.State == "failed" {
			break
		}
		if s.State == "complete" {
			t.Fatalf("%+v", s)
		}
	}
	if a := c.Call("t/counter", "ann", "1"); string(a.Body) != "42" {
		t.Fatalf("%+v", a)
	}
}

func TestASweepLeavesTheFilesOfASavepointThatBeginsBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		quiet := runtimetest.Module{{Type: "t/quiet", States: []string{"n"}, Run: func(c *runtimetest.Call) error {
			c.SetInt(0, c.Int(0)+1)
			c.Reply(nil)
			return nil
		}}}
		c := startInFiles(t, append(quiet, counter...))
		c.Deploy(c.Job("job", "v1", 1))
		var sweeps atomic.Bool
		swept, published := make(chan struct{}), make(chan struct{})
		c.Fault(func(step, name string) error {
			if step == "list" && strings.HasPrefix(name, "jobs/") {
				sweeps.Store(true)
				<-swept
			}
			return nil
		})
		for !sweeps.Load() {
			c.Call("t/quiet", "ann", "")
			synctest.Wait()
		}
		c.Broker.Publish = func(string, uint64) error { <-published; return nil }
		c.Call("t/counter", "ann", "1")
		saved := make(chan error, 1)
		go func() { _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s"); saved <- err }()
		synctest.Wait()
		for range 200 { // changes are folded, and manifests go on
			c.Call("t/quiet", "ann", "")
		}
		close(swept)
		synctest.Wait()
		close(published) // which the savepoint waits for
		if err := <-saved; err != nil {
			t.Error(err)
		}
	})
}

func TestASavepointWhoseNameACopyTakesMeanwhileLeavesOnlyTheCopy(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	source := &checkpoint.MemoryStorage{}
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s"); err != nil {
		t.Fatal(err)
	}
	if _, err := checkpoint.CopySavepoint(t.Context(), c.Storage, source, "s"); err != nil {
		t.Fatal(err)
	}
	if err := c.Jobs.DeleteSavepoint(t.Context(), "s"); err != nil {
		t.Fatal(err)
	}
	c.Fault(func(step, name string) error {
		if step == "create" && name == "savepoints/s/savepoint" {
			c.Fault(nil)
			copySavepoints(t, c.Storage, source)
		}
		return nil
	})
	_, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s")
	refused(t, err, "savepoint-exists", "named s appeared in the meantime")
	want, _ := source.List(t.Context(), "") // memory does not fail unless it is told to
	if got, _ := c.Storage.List(t.Context(), "savepoints/"); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
