package integration_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// loseManifest has the nth manifest fail that follows the next record of a job: at step "create" it is not written, and at "ack" only the
// answer is lost.
func loseManifest(c *runtimetest.Cluster, step string, nth int64) {
	var deployed atomic.Bool
	var manifests atomic.Int64
	c.Fault(func(at, name string) error {
		if at == "ack" && strings.HasPrefix(name, "registry/") {
			deployed.Store(true)
		}
		if deployed.Load() && at == step && strings.Contains(name, "/manifest-") && manifests.Add(1) == nth {
			return syscall.EIO
		}
		return nil
	})
}

func TestADeploymentGoesOnBehindAManifestInDoubt(t *testing.T) {
	for what, next := range map[string]struct {
		job, module string
		parallelism int
	}{
		"a job is made":        {"new", "v1", 1},
		"modules are swapped":  {"job", "v2", 2},
		"the job is restarted": {"job", "v1", 3},
	} {
		for _, step := range []string{"create", "ack"} {
			for nth := range int64(3) {
				t.Run(fmt.Sprintf("%s, %s %d", what, step, nth+1), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := start(t, counter)
						c.Modules["v2"] = counter
						c.Deploy(c.Job("job", "v1", 2))
						c.Call("t/counter", "ann", "1")
						job := c.Job(next.job, next.module, next.parallelism)
						if next.job == "new" {
							job.Namespace = "new"
						}
						loseManifest(c, step, nth+1)
						deployed, err := c.Jobs.Deploy(limited(t), job, jobmanager.DeployOptions{})
						if err != nil {
							t.Fatal(err)
						}
						running(t, c, next.job)
						if now, err := c.Jobs.Job(t.Context(), next.job); err != nil || now.Version != deployed.Version {
							t.Errorf("version %d was deployed: %+v %v", deployed.Version, now, err)
						}
					})
				})
			}
		}
	}
}

func TestAVersionWhoseRecordIsInDoubtIsNotTheNextJobManagers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		failing(c, "ack", "registry/", 1, syscall.EIO)
		if view, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 2), jobmanager.DeployOptions{}); !errors.Is(err, syscall.EIO) {
			t.Fatalf("%+v %v", view, err)
		}
		c.Call("t/counter", "ann", "1")
		c.Crash()
		c.Start()
		running(t, c, "job")
		if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.Version != 1 {
			t.Errorf("%+v %v", job, err)
		}
	})
}

func TestAJobWhoseResumptionIsInDoubtIsNotRunByTheNextJobManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		failing(c, "ack", "registry/", 2, syscall.EIO)
		if view, err := c.Jobs.Resume(t.Context(), "job"); !errors.Is(err, syscall.EIO) {
			t.Fatalf("%+v %v", view, err)
		}
		time.Sleep(time.Minute)
		c.Crash()
		c.Start()
		c.Ready()
		synctest.Wait()
		if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.State != jobmanager.Suspended {
			t.Errorf("%+v %v", job, err)
		}
	})
}

func TestWhoDeploysWhileNoManifestCanBeWrittenIsTold(t *testing.T) {
	for name, parallelism := range map[string]int{"new": 1, "job": 2} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, counter)
			c.Deploy(c.Job("job", "v1", 1))
			job := c.Job(name, "v1", parallelism)
			job.Restart.Delay = time.Second
			if name == "new" {
				job.Namespace = "new"
			}
			c.Fault(func(step, name string) error {
				if step == "create" && strings.Contains(name, "/manifest-") {
					return syscall.ENOSPC
				}
				return nil
			})
			deployed, err := c.Jobs.Deploy(limited(t), job, jobmanager.DeployOptions{})
			if err != nil || !strings.Contains(deployed.Waiting, syscall.ENOSPC.Error()) {
				t.Errorf("%+v %v", deployed, err)
			}
			c.Fault(nil)
			running(t, c, name)
			if now, err := c.Jobs.Job(t.Context(), name); err != nil || now.Version != deployed.Version {
				t.Errorf("version %d was deployed: %+v %v", deployed.Version, now, err)
			}
		})
	}
}

func TestAVersionIsNotTakenBackForOutputOfTheOneBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		publishes := make(chan struct{})
		release := closer(t, publishes)
		c.Broker.Publish = func(string, uint64) error { <-publishes; return nil }
		c.Broker.Refuse = func(*router.EgressRecord) error { return errors.New("policy violation") }
		c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		c.Broker.Produce("in", "bad", []byte("1"))
		synctest.Wait()
		deployed := make(chan error, 1)
		go func() {
			_, err := c.Jobs.Deploy(limited(t), c.Job("job", "v1", 2, "t/counter"), jobmanager.DeployOptions{})
			deployed <- err
		}()
		synctest.Wait()
		release()
		if err := <-deployed; err == nil || !strings.Contains(err.Error(), "policy violation") {
			t.Error(err)
		}
		if job := inState(t, c, "job", jobmanager.Suspended); job.Version != 2 {
			t.Errorf("%+v", job)
		}
	})
}

// The one that leads may have acted on that record: have deleted the job, or begun it.
func TestAJobManagerThatWasReplacedWritesNothingAboveARecordInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		c.Crash()
		var written atomic.Int64
		jobs := leads(t, runtime.Local().Join("jobmanager/1"), jobmanager.Config{
			Storage: c.Storage, Superseded: func(context.Context) (bool, error) { return written.Load() > 0, nil },
		})
		c.Fault(func(step, name string) error {
			if step == "ack" && strings.HasPrefix(name, "registry/") && written.Add(1) == 1 {
				return syscall.EIO
			}
			return nil
		})
		if view, err := jobs.Resume(t.Context(), "job"); !errors.Is(err, syscall.EIO) {
			t.Fatalf("%+v %v", view, err)
		}
		time.Sleep(time.Minute)
		if n := written.Load(); n != 1 {
			t.Errorf("%d records were written, want the one in doubt", n)
		}
	})
}

func TestWhoDeploysLearnsWhatBecameOfAVersionWhoseJobFailsWhileItIsPrepared(t *testing.T) {
	for parallelism, runs := range map[int]int{2: 1, 3: 2} { // modules that only had to be swapped are not, in tasks that are gone
		synctest.Test(t, func(t *testing.T) {
			loads := make(chan struct{})
			c := wired(t, counter, func(config *taskmanager.Config) {
				config.Modules = func(_ context.Context, m *functions.Module) (taskmanager.Module, error) {
					if m.Digest == "v2" {
						<-loads
					}
					return counter, nil
				}
			})
			c.Modules["v2"] = counter
			c.Deploy(c.Job("job", "v1", 2))
			deployed := make(chan error, 1)
			go func() {
				_, err := c.Jobs.Deploy(limited(t), c.Job("job", "v2", parallelism), jobmanager.DeployOptions{})
				deployed <- err
			}()
			synctest.Wait()
			lost := failing(c, "create", "/manifest-", 1, syscall.EIO)
			called := make(chan struct{})
			go func() {
				defer close(called)
				_, _ = c.Tasks.Dispatch(limited(t), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
			}()
			synctest.Wait()
			close(loads)
			err := <-deployed
			<-called
			running(t, c, "job")
			if job, unseen := c.Jobs.Job(t.Context(), "job"); unseen != nil || lost.Load() == 0 || job.Version != runs || (err == nil) != (runs == 2) {
				t.Errorf("parallelism %d: %v, and version %d runs: %v", parallelism, err, job.Version, unseen)
			}
		})
	}
}

// The number of its first manifest is free all the same: the log is gone, or was final, so that the successor had nothing to add.
func TestAJobManagerThatWasPausedBehindItsClaimDoesNotRunAJobThatWasEnded(t *testing.T) {
	for _, end := range []string{"deleted", "canceled"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, counter)
				job := c.Job("job", "v1", 1, "t/counter")
				job.Restart.Delay = time.Hour
				begin := func() { _, _ = c.Jobs.Deploy(limited(t), job, jobmanager.DeployOptions{}) }
				if end == "canceled" {
					c.Deploy(job)
					if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
						t.Fatal(err)
					}
					begin = func() { _, _ = c.Jobs.Resume(limited(t), "job") }
				}
				paused := make(chan struct{})
				release := closer(t, paused)
				var manifests atomic.Int64
				c.Fault(func(step, name string) error {
					if step != "create" || !strings.Contains(name, "/manifest-") {
						return nil
					}
					switch n := manifests.Add(1); {
					case n == 1:
						<-paused
					case n == 2 && end == "canceled":
						return syscall.EIO
					}
					return nil
				})
				go begin()
				synctest.Wait()
				successor := leads(t, runtime.Local().Join("jobmanager/1"), jobmanager.Config{Storage: c.Storage})
				synctest.Wait()
				_, err := successor.Cancel(t.Context(), "job")
				if err == nil && end == "deleted" {
					err = successor.Delete(t.Context(), "job")
				}
				if err != nil {
					t.Fatal(err)
				}
				c.Broker.Produce("in", "ann", []byte("1"))
				release()
				time.Sleep(time.Minute)
				if n := c.Broker.Count("out"); n != 0 {
					t.Errorf("the job was %s, and has put out %d records since", end, n)
				}
			})
		})
	}
}
