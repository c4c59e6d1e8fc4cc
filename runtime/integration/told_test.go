package integration_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestWhoeverAsksForTaskManagersIsToldThatTheJobManagerHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Crash()
		_, err := c.Jobs.TaskManagers(t.Context())
		refused(t, err, "stopping")
	})
}

func TestWhoeverWaitsForATaskIsToldWhenTheJobManagerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		job := c.Job("job", "v1", 1)
		job.Checkpoints.Interval = time.Hour
		c.Deploy(job)
		began := time.Now()
		called, read := make(chan router.Answer, 1), make(chan error, 1)
		go func() {
			answer, _ := c.Jobs.Call(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
			called <- answer
		}()
		synctest.Wait() // the call has changed what is read
		go func() {
			name, _ := functions.ParseTypeName("t/counter")
			_, err := c.Jobs.State(t.Context(), "job", name, "ann", jobmanager.StateRead{})
			read <- err
		}()
		synctest.Wait()
		c.Crash()
		explained(t, (<-called).Problem, "attempt-ended")
		refused(t, <-read, "stopping")
		if took := time.Since(began); took > time.Second {
			t.Errorf("they waited for %v", took)
		}
	})
}

// unwritten keeps the next record of a job from being written until the first return value is called.
func unwritten(c *runtimetest.Cluster) (release func()) {
	written := make(chan struct{})
	c.Fault(func(step, name string) error {
		if step == "create" && strings.HasPrefix(name, "registry/") {
			<-written
		}
		return nil
	})
	return func() { c.Fault(nil); close(written) }
}

func TestAJobThatIsMadeWhileTheJobManagerEndsBeginsUnderTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		release := unwritten(c)
		deployed := make(chan error, 1)
		go func() {
			_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 1), jobmanager.DeployOptions{})
			deployed <- err
		}()
		synctest.Wait()
		c.Crash()
		release()
		refused(t, <-deployed, "stopping")
		c.Start()
		running(t, c, "job")
	})
}

// deleting is a cluster with a job whose deletion takes until the second return value is called. Nobody waits for it.
func deleting(t *testing.T) (c *runtimetest.Cluster, release func()) {
	c = start(t, counter)
	c.Deploy(c.Job("job", "v1", 1))
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(t.Context(), "job") })
	release = unwritten(c)
	ctx, leave := context.WithCancel(t.Context())
	go func() { _ = c.Jobs.Delete(ctx, "job") }()
	synctest.Wait()
	leave()
	return c, release
}

func TestACallOfAJobThatIsBeingDeletedIsTurnedAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, release := deleting(t)
		defer release()
		answer, err := c.Jobs.Call(limited(t), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
		if err != nil {
			t.Fatal(err)
		}
		explained(t, answer.Problem, "job-at-rest", "canceled")
	})
}

func TestAProcessThatEndsDoesNotWaitForAJobThatIsDeletedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, release := deleting(t)
		began, drained := time.Now(), make(chan error, 1)
		go func() { drained <- c.Jobs.Drain(t.Context()) }()
		synctest.Wait()
		release()
		if err := <-drained; err != nil || time.Since(began) > time.Second {
			t.Errorf("it has waited for %v: %v", time.Since(began), err)
		}
	})
}

func TestAJobThatIsDeletedMeanwhileIsNotListedAndCanBeMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, release := deleting(t)
		listed, deployed := make(chan error, 1), make(chan error, 1)
		go func() {
			jobs, err := c.Jobs.Jobs(t.Context())
			if len(jobs) > 0 {
				t.Errorf("%+v", jobs)
			}
			listed <- err
		}()
		go func() {
			_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 1), jobmanager.DeployOptions{})
			deployed <- err
		}()
		synctest.Wait()
		release()
		if err := errors.Join(<-listed, <-deployed); err != nil {
			t.Error(err)
		}
	})
}

func TestWhoeverFollowsTheLogOfAJobSeesItsEndWithTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(t.Context(), "job") })
		followed := make(chan error, 1)
		go func() {
			followed <- c.Jobs.Logs(limited(t), "job", true, func(jobmanager.LogLine) bool { return true })
		}()
		synctest.Wait()
		began := time.Now()
		if err := errors.Join(c.Jobs.Delete(t.Context(), "job"), <-followed); err != nil || time.Since(began) > time.Second {
			t.Errorf("it ends after %v: %v", time.Since(began), err)
		}
	})
}

func TestAJobThatIsDeletedIsNotChangedAnyMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{Slots: 2}); err != nil {
			t.Fatal(err)
		}
		c.Deploy(c.Job("job", "v1", 2))
		cancel := func() (jobmanager.JobView, error) { return c.Jobs.Cancel(t.Context(), "job") }
		canceled(t, c, func(*jobmanager.Manager) (jobmanager.JobView, error) { return cancel() })
		release := unwritten(c)
		go func() { _, _ = cancel() }()
		synctest.Wait()
		deleted, resumed := make(chan error, 1), make(chan error, 1)
		deployed := make(chan error, 1)
		go func() {
			_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 1), jobmanager.DeployOptions{})
			deployed <- err
		}()
		synctest.Wait()
		go func() { deleted <- c.Jobs.Delete(t.Context(), "job") }()
		synctest.Wait()
		go func() { _, err := c.Jobs.Resume(t.Context(), "job"); resumed <- err }()
		synctest.Wait()
		release()
		if err := <-deleted; err != nil {
			t.Fatal(err)
		}
		refused(t, <-resumed, "unknown-job")
		refused(t, <-deployed, "deploy-in-progress")
		other := c.Job("other", "v1", 2)
		if _, err := c.Jobs.Deploy(t.Context(), other, jobmanager.DeployOptions{}); err != nil {
			t.Errorf("the slots of the deleted job are not free: %v", err)
		}
	})
}

// owing is a cluster whose job owes the output of so many epochs, until the broker answers.
func owing(t *testing.T, epochs int) (c *runtimetest.Cluster, answers func()) {
	c = start(t, counter)
	c.Deploy(c.Job("job", "v1", 1))
	back := make(chan struct{})
	answers = closer(t, back)
	c.Broker.Publish = func(string, uint64) error { <-back; return nil }
	for range epochs {
		c.Call("t/counter", "ann", "1")
	}
	return c, answers
}

func TestWhoeverWaitsForAJobToStopIsToldThatItIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, answers := owing(t, 1)
		began, stopped := time.Now(), make(chan jobmanager.JobView, 1)
		go func() {
			view, _ := c.Jobs.Stop(limited(t), "job")
			stopped <- view
		}()
		time.Sleep(time.Second)
		go func() { _, _ = c.Jobs.Cancel(t.Context(), "job") }()
		time.Sleep(time.Second)
		answers()
		if view := <-stopped; view.State != jobmanager.Canceled || time.Since(began) > 5*time.Second {
			t.Errorf("the job is %s after %v", view.State, time.Since(began))
		}
	})
}

func TestASavepointWithoutAnEpochFailsWhenItsJobIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := owing(t, 2)
		saved := make(chan error, 1)
		go func() { _, err := c.Jobs.CreateSavepoint(limited(t), "job", "s"); saved <- err }()
		time.Sleep(time.Second)
		go func() { _, _ = c.Jobs.Cancel(t.Context(), "job") }()
		refused(t, <-saved, "savepoint-failed")
	})
}

func TestWhoeverWaitsForASavepointIsToldWhenTheJobManagerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, answers := owing(t, 2)
		saved := make(chan error, 1)
		go func() { _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s"); saved <- err }()
		time.Sleep(time.Second)
		go c.Crash()
		refused(t, <-saved, "stopping", "weir savepoints list")
		answers()
	})
}
