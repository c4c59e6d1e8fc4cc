package main

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestTheStatesOfAJobAndItsTasksAreDescribedWithTheirCauses(t *testing.T) {
	at := deploytest.Epoch()
	d := jobDescription{JobView: jobmanager.JobView{
		Name: "ads", State: jobmanager.Failing, Since: at, Cause: "taskmanager tm2 is lost", Error: "taskmanager tm2 is lost", Parallelism: 4,
		TaskStates: []jobmanager.TaskView{
			{Task: 0, State: jobmanager.TaskRunning, Since: at, Cause: "checkpoint 7 in 3.1 ms", TaskManager: "tm1"},
			{Task: 1, State: jobmanager.TaskRunning, Since: at, Cause: "checkpoint 7 in 3.1 ms", TaskManager: "tm1"},
			{Task: 2, State: jobmanager.TaskFailed, Since: at.Add(time.Second), Cause: "taskmanager tm2 is lost", TaskManager: "tm2"},
			{Task: 3, State: jobmanager.TaskRunning, Since: at, TaskManager: "tm1"},
		},
	}}
	for i := range 12 {
		d.Events = append(d.Events, jobmanager.Event{Number: uint64(i + 1), Time: at, Kind: "savepoint", Detail: fmt.Sprint("s", i+1)})
	}
	var out bytes.Buffer
	s := &shell{out: &out, output: "table"}
	if err := s.show(nil, func(t *table) { jobRows(t, &d) }); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"state       failing since 2026-11-21 07:14:03: taskmanager tm2 is lost\n",
		"tasks 0-1   running in tm1 since 2026-11-21 07:14:03: checkpoint 7 in 3.1 ms\n" +
			"task 2      failed in tm2 since 2026-11-21 07:14:04: taskmanager tm2 is lost\n" +
			"task 3      running in tm1 since 2026-11-21 07:14:03\n",
		"event       2026-11-21 07:14:03  savepoint s12\nearlier     2 events: weir events ads\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("it lacks %q:\n%s", want, &out)
		}
	}
	if strings.Contains(out.String(), "savepoint s2\n") {
		t.Errorf("all events are shown:\n%s", &out)
	}
}

func TestAJobThatHasFailedIsDescribedWithThePageThatHelps(t *testing.T) {
	d := jobDescription{JobView: jobmanager.JobView{
		Name: "ads", State: jobmanager.Failed, Error: "manifest jobs/ab12/manifest-6: damaged", Parallelism: 1, Checkpoint: 6,
		CommittedAt: deploytest.Epoch(), Keys: 120, StateBytes: 2100,
	}}
	var out bytes.Buffer
	s := &shell{out: &out, output: "table"}
	if err := s.show(nil, func(t *table) { jobRows(t, &d) }); err != nil {
		t.Fatal(err)
	}
	want := `job         ads
state       failed
last error  manifest jobs/ab12/manifest-6: damaged
see         docs/reference/errors.md#why-a-job-does-not-run: weir help errors why-a-job-does-not-run
tasks       0 of 1
values      120, 2.1 kB (state values and stored idempotent responses)
checkpoint  6 at 2026-11-21 07:14:03
messages    0 in, 0 out, lag -, 0 dead letters
`
	if out.String() != want {
		t.Errorf("got:\n%s", &out)
	}
}

func TestAVerbSucceedsOnlyWhenTheJobIsWhereItLeadsTo(t *testing.T) {
	s := newStage(t)
	if code, _, stderr := s.run(t.Context(), []string{"weir", "deploy"}); code != usererr.ExitOK {
		t.Fatal(stderr)
	}
	for _, c := range []struct {
		verb    string
		becomes jobmanager.JobState
		code    int
		says    string
	}{
		{"stop", jobmanager.Running, usererr.ExitTimeout, "job ads: stop is still pending"},
		{"stop", jobmanager.Suspended, usererr.ExitFailed, "ads is suspended, not finished"},
		{"pause", jobmanager.Running, usererr.ExitTimeout, "job ads: pause is still pending"},
		{"pause", jobmanager.Failed, usererr.ExitFailed, "ads is failed, not suspended"},
		{"cancel", jobmanager.Cancelling, usererr.ExitTimeout, "job ads: cancel is still pending"},
		{"resume", jobmanager.Failed, usererr.ExitFailed, "ads is failed, not running"},
		{"resume", jobmanager.Finished, usererr.ExitOK, ""},
		{"restart", jobmanager.Failed, usererr.ExitFailed, "ads is failed, not running"},
		{"scale", "", usererr.ExitFailed, "ads is failed, not running"}, // of what restart has left
	} {
		args := []string{"weir", c.verb, "ads"}
		if c.verb == "scale" {
			s.controller.Becomes = jobmanager.Failed
			s.run(t.Context(), []string{"weir", "restart", "ads"})
			args = append(args, "--parallelism", "3")
		}
		s.controller.Becomes = c.becomes
		code, _, stderr := s.run(t.Context(), args)
		if code != c.code || !strings.Contains(stderr, c.says) {
			t.Errorf("%s, when it becomes %s: exit %d: %s", c.verb, c.becomes, code, stderr)
		}
	}
}

func TestAChangeIsWaitedForThroughAttemptsThatFail(t *testing.T) {
	s := newStage(t)
	if code, _, stderr := s.run(t.Context(), []string{"weir", "deploy"}); code != usererr.ExitOK {
		t.Fatal(stderr)
	}
	lost := "taskmanager 1 is lost"
	passes := []jobmanager.JobView{{State: jobmanager.Failing, Error: lost}, {State: jobmanager.Restarting, Error: lost}, {State: jobmanager.Reconciling}, {State: jobmanager.Running}}
	for _, command := range []string{"deploy", "restart ads", "scale ads --parallelism 3"} {
		s.controller.Passes = passes
		if code, _, stderr := s.run(t.Context(), append([]string{"weir"}, strings.Fields(command)...)); code != usererr.ExitOK {
			t.Errorf("%s: exit %d: %s", command, code, stderr)
		}
	}
	s.controller.Passes = passes[1:2]
	for _, c := range []struct {
		limit       time.Duration
		stopOnError bool
	}{{time.Nanosecond, false}, {time.Hour, true}} {
		job, err := apiclient.New(s.server.URL).WaitForJob(t.Context(), c.limit, "ads", c.stopOnError)
		if err != nil || job.State != jobmanager.Restarting || job.Error != lost {
			t.Errorf("%+v: %+v, %v", c, job, err)
		}
	}
	err := checkOutcome("restart", &passes[1])
	if err == nil || !strings.HasPrefix(err.Error(), "timed out: ") || !strings.HasSuffix(err.Error(), lost) {
		t.Errorf("%v", err)
	}
}

func TestAStalledJobIsShownWithItsCause(t *testing.T) {
	job := jobmanager.JobView{Name: "ads", State: jobmanager.Running, ProgressView: jobmanager.ProgressView{Stalled: "NOT_ENOUGH_REPLICAS", Delays: []string{"throttled"}}}
	var out bytes.Buffer
	s := &shell{out: &out, output: "table"}
	err := s.show(nil, func(t *table) {
		jobsTable(t, []jobmanager.JobView{job})
		jobRows(t, &jobDescription{JobView: job})
	})
	for _, want := range []string{"ads  running (stalled)", "\nads is stalled: NOT_ENOUGH_REPLICAS\n", "stalled     NOT_ENOUGH_REPLICAS", "delayed by  throttled"} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("missing %q in:\n%s%v", want, &out, err)
		}
	}
}
