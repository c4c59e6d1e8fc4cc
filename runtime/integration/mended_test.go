package integration_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// These are bugs that the simulation has found, as scripts.

func TestADeploymentThatIsToldToWaitWhileItFailsEndsNoProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		job := s.before.Job("new", "v1", 1)
		job.Namespace = "new"
		answered := make(chan error, 1)
		go func() {
			_, err := s.jobs.Deploy(limited(t), job, jobmanager.DeployOptions{})
			answered <- err
		}()
		next := expect[*wire.Request](t, s.resources).Attempt
		s.resources.Send("jobmanager/1", &wire.Grant{Attempt: next, Places: []wire.Place{{Endpoint: "taskmanager-1"}}})
		expect[*wire.Deploy](t, s.tasks[0])
		for _, m := range []wire.Message{&wire.Failed{Attempt: next, Error: "no memory"}, &wire.Waiting{Attempt: next, For: "kafka"}, &wire.Halted{Attempt: next}} {
			s.tasks[0].Send("jobmanager/1", m)
		}
		refused(t, <-answered, "version-does-not-run", "no memory")
	})
}

// heldIngress counts how many hold connections.
type heldIngress struct {
	router.Ingress
	open *atomic.Int64
}

func (i heldIngress) Run(ctx context.Context) error {
	defer i.open.Add(-1)
	return i.Ingress.Run(ctx)
}

func TestAnAttemptThatEndsWhileItRestoresGivesItsIngressesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int64
		c := wired(t, counter, func(config *taskmanager.Config) {
			ingress, egress := config.Ingress, config.Egress
			config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				open.Add(1)
				i, err := ingress(r)
				return heldIngress{i, &open}, err
			}
			config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
				e, err := egress(r)
				return &faultyEgress{Egress: e, lane: func(l router.Lane) router.Lane { return stuckLane{l} }}, err
			}
		})
		if view, err := c.Jobs.Deploy(limited(t), c.Job("job", "v1", 2, "t/counter"), jobmanager.DeployOptions{}); err != nil || view.Waiting == "" || open.Load() != 2 {
			t.Fatalf("%+v, error %v, %d ingresses", view, err, open.Load())
		}
		canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(limited(t), "job") })
		if n := open.Load(); n != 0 {
			t.Errorf("%d ingresses are left open", n)
		}
	})
}

func TestAJobThatIsStoppedWhileItStartsSendsWhatItsCheckpointHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var holds atomic.Bool
		c, broker := unacknowledged(t, func(config *taskmanager.Config) {
			load := config.Modules
			config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
				if holds.Swap(false) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return load(ctx, m)
			}
		})
		canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(limited(t), "job") })
		broker.acknowledge()
		before := broker.batches()
		holds.Store(true)
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if view, err := c.Jobs.Stop(limited(t), "job"); err != nil || view.State != jobmanager.Finished || broker.batches() == before {
			t.Errorf("the job is %s, and has sent %d batches again; error %v", view.State, broker.batches()-before, err)
		}
	})
}

// noneHalted wants no task to have been told to end.
func (s *succession) noneHalted() {
	s.t.Helper()
	synctest.Wait()
	for _, e := range s.tasks {
		received, err := e.Receive()
		if err != nil || slices.ContainsFunc(received, func(r wire.Received) bool { _, halt := r.Message.(*wire.Halt); return halt }) {
			s.t.Errorf("%s is told to end its task, error %v", e.Name(), err)
		}
	}
}

// adopts has both tasks report, and returns when they are told that they are taken over.
func (s *succession) adopts() {
	s.t.Helper()
	s.report(0, nil)
	s.report(1, nil)
	for _, e := range s.tasks {
		expect[*wire.Adopt](s.t, e)
	}
}

func TestTasksThatReportTwiceToALeaderRunOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		s.adopts()
		s.report(0, nil)
		s.noneHalted()
	})
}

func TestALeaderWritesBehindWhatWasCommittedWhileItWaitedForTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		synctest.Wait()
		log := checkpoint.OpenLog(s.before.Storage, "jobs/"+s.attempt.Job+"/")
		last, err := log.Latest(t.Context())
		for i := 0; i < 6 && err == nil; i++ { // by the leader before, which was only paused
			next := *last
			next.Number, next.Epoch = last.Number+1, false
			last, err = &next, log.Append(t.Context(), &next)
		}
		if err == nil {
			err = log.Sweep(t.Context(), last.Number-1, func(string) bool { return true })
		}
		if err != nil {
			t.Fatal(err)
		}
		s.adopts()
		if first, err := checkpoint.OpenLog(s.before.Storage, "jobs/"+s.attempt.Job+"/").Latest(t.Context()); err != nil || first.Number != last.Number+1 || first.Term <= last.Term {
			t.Errorf("behind manifest %d of term %d comes %+v, error %v", last.Number, last.Term, first, err)
		}
	})
}

func TestALeaderThatEndsWhileItWritesAManifestLeavesTheTasksToTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		s.adopts()
		for _, e := range s.tasks {
			e.Send("jobmanager/1", &wire.Adopted{Attempt: s.attempt})
		}
		var wrote atomic.Bool
		s.before.Fault(func(_, name string) error {
			if !strings.Contains(name, "/manifest-") {
				return nil
			}
			wrote.Store(true)
			s.end()
			return context.Canceled
		})
		for _, e := range s.tasks {
			e.Send("jobmanager/1", &wire.Acknowledge{Attempt: s.attempt, Trigger: expect[*wire.Trigger](t, e).Trigger})
		}
		if s.noneHalted(); !wrote.Load() {
			t.Error("no manifest was begun")
		}
	})
}

func TestAJobFromASavepointPausesBetweenTriesToReadItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		if _, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "s"); err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex // guards tries
		var tries []time.Time
		c.Fault(func(step, name string) error {
			mu.Lock()
			defer mu.Unlock()
			if step != "list" || !strings.HasPrefix(name, "jobs/") || len(tries) == 3 {
				return nil
			}
			tries = append(tries, time.Now())
			return syscall.EIO
		})
		job := fork(c, "second", 1)
		job.Restart.Delay = 10 * time.Second
		go func() { _, _ = c.Jobs.Deploy(limited(t), job, jobmanager.DeployOptions{Savepoint: "s"}) }() // it is told to wait
		time.Sleep(10 * time.Minute)
		mu.Lock()
		defer mu.Unlock()
		if len(tries) != 3 || tries[1].Sub(tries[0]) < time.Second || tries[2].Sub(tries[1]) < time.Second {
			t.Errorf("tried at %v", tries)
		}
	})
}
