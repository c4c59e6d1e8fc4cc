package integration_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// succession is a JobManager that begins to lead while two TaskManagers have a task each of a job's last attempt. They, and the
// ResourceManager, are played by the test.
type succession struct {
	t         *testing.T
	jobs      *jobmanager.Manager
	before    *runtimetest.Cluster
	attempt   wire.Attempt
	resources *wire.Endpoint
	tasks     [2]*wire.Endpoint
	end       func() // tells the JobManager to
}

func succeed(t *testing.T) *succession {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "1")
	view, err := c.Jobs.Job(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	c.Crash()
	network := runtime.Local()
	s := &succession{t: t, before: c, attempt: wire.Attempt{Job: view.UID, Attempt: view.Attempt}, resources: network.Join("resourcemanager/1")}
	s.tasks = [2]*wire.Endpoint{network.Join("taskmanager-1"), network.Join("taskmanager-2")}
	s.jobs, s.end = leadsUntil(t, network.Join("jobmanager/1"), jobmanager.Config{Storage: c.Storage})
	return s
}

// leads runs a JobManager that is as an endpoint's name says.
func leads(t *testing.T, as *wire.Endpoint, config jobmanager.Config) *jobmanager.Manager {
	jobs, _ := leadsUntil(t, as, config)
	return jobs
}

func leadsUntil(t *testing.T, as *wire.Endpoint, config jobmanager.Config) (*jobmanager.Manager, func()) {
	config.Cores, config.Reconcile, config.Log = 2, reconcile, slog.New(slog.NewTextHandler(t.Output(), nil))
	config.Check = func(context.Context, *functions.Job) ([]string, error) { return nil, nil }
	jobs := jobmanager.New(as, config)
	ctx, end := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		if err := jobs.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { end(); done.Wait() })
	for jobs.Ready(t.Context()) != nil && t.Context().Err() == nil {
	}
	return jobs, end
}

// report tells of a task that runs, by its TaskManager.
func (s *succession) report(task int, change func(*wire.Running)) {
	r := &wire.Running{Attempt: s.attempt, Version: 1, Tasks: []int{task}, Trigger: uint64(40 + task), Steady: true}
	if change != nil {
		change(r)
	}
	s.tasks[task].Send("jobmanager/1", r)
}

// expect waits until an endpoint gets a message of a kind.
func expect[M wire.Message](t *testing.T, e *wire.Endpoint) M {
	t.Helper()
	for late := time.After(patience); ; {
		received, err := e.Receive()
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range received {
			if m, ok := r.Message.(M); ok {
				return m
			}
		}
		select {
		case <-e.Ready():
		case <-late:
			var none M
			t.Fatalf("%s got no %T", e.Name(), none)
		}
	}
}

// expectNext waits until the next attempt asks for slots.
func (s *succession) expectNext() {
	s.t.Helper()
	if r := expect[*wire.Request](s.t, s.resources); r.Attempt.Attempt != s.attempt.Attempt+1 {
		s.t.Errorf("slots are asked for attempt %d, behind %d", r.Attempt.Attempt, s.attempt.Attempt)
	}
}

func TestTasksAreTakenOverWhenAllHaveReported(t *testing.T) {
	s := succeed(t)
	s.report(0, nil)
	s.report(1, nil)
	if h := expect[*wire.Hold](t, s.resources); h.Attempt != s.attempt || h.Places[0].Endpoint != "taskmanager-1" || h.Places[1].Endpoint != "taskmanager-2" {
		t.Errorf("%+v", h)
	}
	for _, e := range s.tasks {
		if a := expect[*wire.Adopt](t, e); a.Attempt != s.attempt || a.Trigger != 41 || a.Number == 0 {
			t.Errorf("%+v", a)
		}
		e.Send("jobmanager/1", &wire.Adopted{Attempt: s.attempt})
	}
	for _, e := range s.tasks {
		if next := expect[*wire.Trigger](t, e); next.Trigger != 42 {
			t.Errorf("%+v", next)
		}
	}
}

func TestAnAttemptThatCannotBeTakenOverEndsAndTheNextBegins(t *testing.T) {
	for name, say := range map[string]func(*succession){
		"a task ends":     func(s *succession) { s.report(0, func(r *wire.Running) { r.Steady = false }) },
		"another version": func(s *succession) { s.report(0, func(r *wire.Running) { r.Version = 2 }) },
		"a task fails before the others report": func(s *succession) {
			s.report(0, nil)
			s.tasks[0].Send("jobmanager/1", &wire.Failed{Attempt: s.attempt, Error: "the disk is full"})
		},
		"two report one task": func(s *succession) {
			s.report(0, nil)
			s.report(1, func(r *wire.Running) { r.Tasks = []int{0} })
		},
		"a task has ended when it is to be taken over": func(s *succession) {
			s.report(0, nil)
			s.report(1, nil)
			expect[*wire.Adopt](s.t, s.tasks[1])
			s.tasks[1].Send("jobmanager/1", &wire.Halted{Attempt: s.attempt})
			expect[*wire.Halt](s.t, s.tasks[0])
			s.tasks[0].Send("jobmanager/1", &wire.Halted{Attempt: s.attempt})
			s.tasks[1].Send("jobmanager/1", &wire.Halted{Attempt: s.attempt})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := succeed(t)
			say(s)
			s.expectNext()
		})
	}
}

func TestWhatIsWantedDuringATakeoverFollowsIt(t *testing.T) {
	s := succeed(t)
	s.report(0, nil)
	for {
		if view, err := s.jobs.Job(t.Context(), "job"); err != nil || view.State == jobmanager.Reconciling {
			break
		}
	}
	var problem *router.Problem
	if err := s.jobs.Delete(t.Context(), "job"); !errors.As(err, &problem) || problem.Status != http.StatusConflict {
		t.Errorf("delete: %v", err)
	}
	if _, err := s.jobs.Resume(t.Context(), "job"); !errors.As(err, &problem) || problem.Status != http.StatusConflict {
		t.Errorf("resume: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stopped := make(chan struct{})
	go func() { defer close(stopped); _, _ = s.jobs.Stop(ctx, "job") }()
	defer func() { cancel(); <-stopped }()
	for told := false; !told; {
		events, err := s.jobs.Events(t.Context(), "job", 0, false)
		if err != nil {
			t.Fatal(err)
		}
		told = slices.ContainsFunc(events, func(e jobmanager.Event) bool { return e.Kind == "stopping" })
	}
	s.report(1, nil)
	for _, e := range s.tasks {
		expect[*wire.Adopt](t, e)
		e.Send("jobmanager/1", &wire.Adopted{Attempt: s.attempt})
	}
	if next := expect[*wire.Trigger](t, s.tasks[0]); !next.Final {
		t.Errorf("the first epoch is not the last: %+v", next)
	}
}

// takeOver has the JobManager that succeeds adopt both tasks.
func takeOver(t *testing.T) *succession {
	s := succeed(t)
	s.report(0, nil)
	s.report(1, nil)
	for _, e := range s.tasks {
		expect[*wire.Adopt](t, e)
		e.Send("jobmanager/1", &wire.Adopted{Attempt: s.attempt})
	}
	return s
}

func TestAJobThatRunsWaitsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := takeOver(t)
		s.tasks[0].Send("jobmanager/1", &wire.Waiting{Attempt: s.attempt, For: "kafka"}) // from a timer that was held up
		synctest.Wait()
		if view, err := s.jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Running || view.Waiting != "" {
			t.Errorf("the job is %s, waiting for %q: %v", view.State, view.Waiting, err)
		}
	})
}

func TestATaskManagerMaySayLateWhatAFirstVersionHasWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		job := s.before.Job("new", "v1", 1)
		job.Namespace = "new"
		go func() { _, _ = s.jobs.Deploy(limited(t), job, jobmanager.DeployOptions{}) }()
		next := expect[*wire.Request](t, s.resources).Attempt
		s.resources.Send("jobmanager/1", &wire.Grant{Attempt: next, Places: []wire.Place{{Endpoint: "taskmanager-1"}}})
		expect[*wire.Deploy](t, s.tasks[0])
		s.before.Fault(func(string, string) error { return syscall.EIO })
		s.resources.Send("jobmanager/1", &wire.Lost{TaskManager: "taskmanager-1"})
		s.tasks[0].Send("jobmanager/1", &wire.Waiting{Attempt: next, For: "kafka"})
		synctest.Wait()
		s.before.Fault(nil)
		if again := expect[*wire.Request](t, s.resources).Attempt; again.Job != next.Job || again.Attempt <= next.Attempt {
			t.Errorf("attempt %+v follows %+v", again, next)
		}
	})
}

func TestTasksOfAnAttemptThatIsOverAreEnded(t *testing.T) {
	s := succeed(t)
	for _, change := range []func(*wire.Running){
		func(r *wire.Running) { r.Attempt.Attempt-- },
		func(r *wire.Running) { r.Attempt.Job = "deleted" },
	} {
		s.report(0, change)
		expect[*wire.Halt](t, s.tasks[0])
	}
}

func TestATaskManagerIsToldThatAFailureIsDealtWith(t *testing.T) {
	s := succeed(t)
	for _, attempt := range []wire.Attempt{s.attempt, {Job: s.attempt.Job, Attempt: s.attempt.Attempt - 1}, {Job: "deleted", Attempt: 1}} {
		s.tasks[0].Send("jobmanager/1", &wire.Failed{Attempt: attempt, Error: "the topic is gone", Fatal: true})
		if h := expect[*wire.Halt](t, s.tasks[0]); h.Attempt != attempt {
			t.Errorf("%+v, want %+v", h, attempt)
		}
	}
}
