package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// eventsOf reads a job's history, and checks that its numbers have no gap.
func eventsOf(t *testing.T, jobs *jobmanager.Manager) []jobmanager.Event {
	t.Helper()
	events, err := jobs.Events(t.Context(), "job", 0, false)
	if err != nil {
		t.Fatal(err)
	}
	for i := range events {
		if events[i].Number != uint64(i+1) || i > 0 && events[i].Time.Before(events[i-1].Time) {
			t.Fatalf("event %d: %+v", i+1, events)
		}
	}
	return events
}

// kinds are the kinds and states of events, one a line, without those that only a slow machine has.
func kinds(events []jobmanager.Event) string {
	var b strings.Builder
	for _, e := range events {
		if e.Kind != "waiting" && e.Kind != "checkpoint-failed" {
			fmt.Fprintf(&b, "%d %s %s\n", e.Attempt, e.Kind, e.State)
		}
	}
	return b.String()
}

// goesOn checks that a history begins with what was read of it before.
func goesOn(t *testing.T, before, after []jobmanager.Event) {
	t.Helper()
	if len(after) < len(before) || !slices.EqualFunc(before, after[:len(before)], func(a, b jobmanager.Event) bool {
		return a.Time.Equal(b.Time) && a.Number == b.Number && a.Kind == b.Kind && a.Detail == b.Detail && a.State == b.State
	}) {
		t.Fatalf("what was read:\n%swhat is there:\n%s", kinds(before), kinds(after))
	}
}

func TestTheHistoryOfAJobOutlivesCrashesAndStops(t *testing.T) {
	synctest.Test(t, historyOutlives)
}

func historyOutlives(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	running(t, c, "job")
	before := eventsOf(t, c.Jobs)
	c.Crash()
	c.Start()
	c.Ready()
	running(t, c, "job")
	c.Call("t/counter", "ann", "1")
	goesOn(t, before, eventsOf(t, c.Jobs))
	c.Deploy(c.Job("job", "v1", 3))
	if _, err := c.Jobs.Rollback(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	running(t, c, "job")
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s1"); err != nil {
		t.Fatal(err)
	}
	if view, err := c.Jobs.Stop(t.Context(), "job"); err != nil || view.State != jobmanager.Finished {
		t.Fatalf("%+v, %v", view, err)
	}
	before = eventsOf(t, c.Jobs)
	for range 3 {
		c.Crash()
		c.Start()
		c.Ready()
		inStateSoon(t, c, jobmanager.Finished)
	}
	after := eventsOf(t, c.Jobs)
	goesOn(t, before, after)
	want := `0 deployed created
1 starting created
1 restored created
1 running running
2 interrupted created
2 starting created
2 restored created
2 running running
2 scaled restarting
3 starting restarting
3 restored restarting
3 running running
3 rolled-back restarting
4 starting restarting
4 restored restarting
4 running running
4 savepoint running
4 stopping running
4 finished finished
`
	if got := kinds(after); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	view, err := c.Jobs.Job(t.Context(), "job")
	if last := after[len(after)-1]; err != nil || !view.Since.Equal(last.Time) || view.Cause != last.Detail || view.Invocations != 0 || view.Keys != 1 {
		t.Errorf("%+v, %v: want what %+v says", view, err, last)
	}
}

func TestAJobManagerThatWasReplacedAddsNoEvents(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	var led, late atomic.Bool // there is another leader; the first one learns of it late, when it is asked next
	c.Superseded = func(leadership uint64) bool { return leadership == 1 && led.Load() && !late.Swap(false) }
	c.Modules["v1"], c.Processes, c.Reconcile = counter, 2, reconcile
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 2))
	attemptOf(t, c, "job")
	replaced := c.Jobs
	own := eventsOf(t, replaced)
	led.Store(true)
	c.Lead()
	attemptOf(t, c, "job")
	// The new leader takes over the history in the background. Until then, the old one (claim 1) owns it.
	for claimed := false; !claimed; time.Sleep(time.Millisecond) {
		files, err := c.Storage.List(t.Context(), "history/")
		if err != nil {
			t.Fatal(err)
		}
		claimed = slices.ContainsFunc(files, func(name string) bool { return !strings.Contains(name, "/0000000000000001-") })
	}
	ctx, cancel := context.WithCancel(t.Context())
	restarted := make(chan struct{})
	late.Store(true)
	go func() { defer close(restarted); _, _ = replaced.Restart(ctx, "job") }() // no task listens to it
	own, err := replaced.Events(t.Context(), "job", own[len(own)-1].Number, true)
	cancel()
	<-restarted
	if err != nil || len(own) == 0 { // the restart, or that its TaskManagers are lost to it
		t.Fatalf("it tells no event of its own: %+v, %v", own, err)
	}
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s1"); err != nil {
		t.Fatal(err)
	}
	want := `0 deployed created
1 starting created
1 restored created
1 running running
1 reconciling reconciling
1 taken-over running
1 savepoint running
`
	before := eventsOf(t, c.Jobs)
	if got := kinds(before); got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
	c.Crash()
	c.Reconcile = time.Millisecond
	c.Start()
	attemptOf(t, c, "job")
	after := eventsOf(t, c.Jobs)
	goesOn(t, before, after)
	if next := after[len(before)]; next.Kind != "reconciling" || next.Attempt != 1 {
		t.Errorf("behind the crash: %+v", next)
	}
}

func TestAJobThatGivesUpTellsItsFirstCause(t *testing.T) {
	synctest.Test(t, givesUp)
}

func givesUp(t *testing.T) {
	c := start(t, counter)
	job := c.Job("job", "v1", 1)
	job.Restart = functions.Restart{Strategy: "fixed-delay", Delay: 1, Attempts: 2}
	c.Deploy(job)
	c.Broker.Publish = func(string, uint64) error { return errors.New("the broker is gone") }
	c.Call("t/counter", "ann", "5")
	inStateSoon(t, c, jobmanager.Failed)
	before := eventsOf(t, c.Jobs)
	var failures []jobmanager.Event
	for _, e := range before {
		if e.Kind == "failed" {
			failures = append(failures, e)
		}
	}
	view, err := c.Jobs.Job(t.Context(), "job")
	if last := before[len(before)-1]; err != nil || len(failures) != 3 || !strings.Contains(failures[0].Detail, "the broker is gone") ||
		last.Kind != "gave-up" || last.State != jobmanager.Failed || view.Cause != last.Detail || !strings.Contains(view.Cause, "the broker is gone") {
		t.Errorf("%v\n%+v\n%s", err, view, kinds(before))
	}
	if len(view.TaskStates) != 1 || view.TaskStates[0].State != jobmanager.TaskFailed || view.TaskStates[0].TaskManager != "taskmanager-1" {
		t.Errorf("%+v", view.TaskStates)
	}
	c.Broker.Publish = nil
	c.Crash()
	c.Start()
	running(t, c, "job")
	goesOn(t, before, eventsOf(t, c.Jobs))
}

// taskChanges are what events tell of tasks, a change a line; names of TaskManagers are left out.
func taskChanges(t *testing.T, events []jobmanager.Event) string {
	t.Helper()
	var b strings.Builder
	for _, e := range events {
		for _, c := range e.Tasks {
			placed := c.State != jobmanager.TaskScheduled
			if c.Time.IsZero() || c.Time.After(e.Time) || (c.TaskManager != "") != placed && c.State != jobmanager.TaskCanceled {
				t.Errorf("%+v", e)
			}
			fmt.Fprintf(&b, "%s %s\n", c.Tasks, c.State)
		}
	}
	return b.String()
}

func TestEventsTellEveryChangeOfTasksAndOutliveTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		running(t, c, "job")
		c.Deploy(c.Job("job", "v1", 1))
		running(t, c, "job")
		c.Stop()
		c.Start()
		c.Ready()
		running(t, c, "job")
		if _, err := c.Jobs.Cancel(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		inStateSoon(t, c, jobmanager.Canceled)
		life := func(tasks, end string) string {
			return strings.ReplaceAll("T scheduled\nT deploying\nT running\nT "+end+"\n", "T", tasks)
		}
		want := life("0-1", "finished") + life("0", "finished") + life("0", "canceled")
		if got := taskChanges(t, eventsOf(t, c.Jobs)); got != want {
			t.Errorf("got:\n%swant:\n%s", got, want)
		}
	})
}

func TestEventsTellWhichTasksWereLostWithATaskManager(t *testing.T) {
	c := startProcesses(t, counter, 2)
	c.Deploy(c.Job("job", "v1", 2))
	attemptOf(t, c, "job")
	job, err := c.Jobs.Job(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	lost := slices.IndexFunc(job.TaskStates, func(task jobmanager.TaskView) bool { return task.TaskManager == "taskmanager-2" })
	c.End(1)
	nextAttempt(t, c, job.Attempt)
	events := eventsOf(t, c.Jobs)
	taskChanges(t, events) // by a clock that goes on
	var got []string
	for _, e := range events {
		for _, change := range e.Tasks {
			if change.State == jobmanager.TaskFailed || change.State == jobmanager.TaskCanceled {
				got = append(got, fmt.Sprint(change.Tasks, " ", change.State, " in ", change.TaskManager))
			}
		}
	}
	// The other one has failed too if it was the first to notice.
	if want := fmt.Sprint(lost, " failed in taskmanager-2"); len(got) != 2 || !slices.Contains(got, want) {
		t.Errorf("got %q, want %q and the end of the other task", got, want)
	}
}

func TestTasksOfEveryTaskManagerThatIsLostHaveFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := takeOver(t)
		s.tasks[0].Send("jobmanager/1", &wire.Failed{Attempt: s.attempt, Error: "the connection broke"})
		s.resources.Send("jobmanager/1", &wire.Lost{TaskManager: "taskmanager-2"})
		s.resources.Send("jobmanager/1", &wire.Lost{TaskManager: "taskmanager-1"})
		s.expectNext()
		if got, want := taskChanges(t, eventsOf(t, s.jobs)), "0 failed\n1 failed\n"; !strings.HasSuffix(got, want) {
			t.Errorf("got:\n%swant in the end:\n%s", got, want)
		}
	})
}

func TestTasksThatWaitForSlotsAreCanceledWithTheirJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		job := s.before.Job("new", "v1", 2)
		job.Namespace = "new"
		go func() { _, _ = s.jobs.Deploy(limited(t), job, jobmanager.DeployOptions{}) }() // the cancel answers it
		expect[*wire.Request](t, s.resources)
		if _, err := s.jobs.Cancel(limited(t), "new"); err != nil {
			t.Fatal(err)
		}
		events, err := s.jobs.Events(t.Context(), "new", 0, false)
		if got, want := taskChanges(t, events), "0-1 scheduled\n0-1 canceled\n"; err != nil || got != want {
			t.Errorf("%v, got:\n%swant:\n%s", err, got, want)
		}
	})
}

func TestABoundedJobKeepsItsResult(t *testing.T) {
	synctest.Test(t, keepsResult)
}

func keepsResult(t *testing.T) {
	c := start(t, counter)
	for i := range 40 {
		c.Broker.Produce("in", strconv.Itoa(i%8), []byte("1"))
	}
	c.Deploy(bounded(c, 2, "t/counter"))
	inStateSoon(t, c, jobmanager.Finished)
	for _, again := range []bool{false, true} {
		if again {
			eventsOf(t, c.Jobs) // until the storage has them: they are written behind the job
			c.Crash()
			c.Start()
			c.Ready()
			inStateSoon(t, c, jobmanager.Finished)
		}
		view, err := c.Jobs.Job(t.Context(), "job")
		if err != nil || view.In != 40 || view.Out != 40 || view.Keys != 8 || view.Since.IsZero() {
			t.Errorf("after a restart: %v: %+v, %v", again, view, err)
		}
		for _, task := range view.TaskStates {
			if task.State != jobmanager.TaskFinished {
				t.Errorf("%+v", task)
			}
		}
	}
}
