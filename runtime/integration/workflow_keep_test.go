package integration_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// withKeptCode is withCode for a job with the rules of 0.6.0.
func withKeptCode(t *testing.T, test func(*testing.T, *codeCluster)) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.rules = functions.Release060
		test(t, c)
	})
}

// is checks the start of a run's "status: error".
func (c *codeCluster) is(key, want string) {
	c.t.Helper()
	time.Sleep(3 * time.Second)
	run, err := c.Jobs.Workflows().Describe(c.t.Context(), jobmanager.RunID{Job: "job", Workflow: flowType, Key: key}, "")
	if got := run.Status + ": " + run.Error; err != nil || !strings.HasPrefix(got, want) {
		c.t.Errorf("%s is %q (%v), want %q", key, got, err, want)
	}
}

func (c *codeCluster) paused(want uint64) {
	c.t.Helper()
	time.Sleep(3 * time.Second)
	if view, err := c.Jobs.Job(c.t.Context(), "job"); err != nil || view.PausedRuns != want {
		c.t.Errorf("%d runs are paused (%v), want %d", view.PausedRuns, err, want)
	}
}

// callsChild makes a run end with the result of a child, and checks which module has run that.
func (c *codeCluster) callsChild(key, digest string) {
	c.t.Helper()
	c.post(key+"/signal.go", "call t/child of-"+key, "202")
	c.post(key+"/result", "", "200 "+digest)
}

func TestRunsAndTheirChildrenKeepTheirCode(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3.parent", 0, "swapped", "crashed", "restored", "saved", "continues")
		c.deploy("a.3.parent.new", 5, "new")
		c.ask("swapped", "a.3.parent")
		c.callsChild("swapped", "a.3.parent")
		c.callsChild("new", "a.3.parent.new")
		c.post("continues/signal.go", "continue", "202")
		c.endsOn("continues", "a.3.parent.new")

		c.deploy("a.3.parent.second", 3, "second") // no child of it runs before the restart
		rescaled := c.version("a.3.parent.third")
		rescaled.Parallelism = 1
		c.Deploy(rescaled)
		c.behind("[{t/flow a.3.parent 3} {t/flow a.3.parent.second 1}]")
		c.post("tick", "", "202")
		c.crash()
		c.callsChild("second", "a.3.parent.second")
		c.callsChild("crashed", "a.3.parent")

		point, err := c.Jobs.CreateRestorePoint(t.Context(), "job", "")
		c.ok(nil, err)
		c.repair("restored", jobmanager.Repair{Move: true})
		c.ok(c.Jobs.Restore(t.Context(), "job", jobmanager.RestoreRequest{At: fmt.Sprint(point.Checkpoint)}))
		c.callsChild("restored", "a.3.parent")

		c.ok(c.Jobs.StopWithSavepoint(t.Context(), "job", "saved"))
		c.ok(nil, c.Jobs.Delete(t.Context(), "job"))
		c.rules = "" // each run stores that it keeps its code
		job := c.version("a.3.parent.copy")
		job.KeyGroups = 64
		c.ok(c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{Savepoint: "saved"}))
		c.callsChild("saved", "a.3.parent")
	})
}

func TestMoveTakesTheRunsThatReplayAndListsTheOthers(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "differs")
		c.deploy("b.3", 1, "same", "ended")
		c.deploy("b.3.other", 3, "unselected")
		c.deploy("b.3.new", 4, "current")
		c.endsOn("ended", "b.3")
		move := func(how jobmanager.Repair, want string) {
			t.Helper()
			how.RunID, how.Move = jobmanager.RunID{Job: "job", Workflow: flowType}, true
			done, err := c.Jobs.Workflows().Repair(t.Context(), how)
			var got []string
			for _, r := range done.Runs {
				got = append(got, fmt.Sprintf("%s:%t", r.Key, strings.Contains(r.Refusal, "diverged at step 1")))
			}
			if err != nil || strings.Join(got, " ") != want {
				t.Errorf("got %+v, %v; want %s", done, err, want)
			}
		}
		move(jobmanager.Repair{All: true, DryRun: true}, "differs:true same:false unselected:false")
		c.behind("[{t/flow a.3 1} {t/flow b.3 1} {t/flow b.3.other 1}]")
		move(jobmanager.Repair{Module: "a.3"}, "differs:true")
		move(jobmanager.Repair{Prefix: "s"}, "same:false")
		c.deploy("b.3.newest", 4)
		for key, digest := range map[string]string{"differs": "a.3", "same": "b.3.new", "unselected": "b.3.other"} {
			c.endsOn(key, digest)
		}
	})
}

// A filter selects from the last checkpoint, and on a busy job some of those runs have ended since.
func TestMoveSkipsARunThatHasJustFinished(t *testing.T) {
	for _, dryRun := range []bool{true, false} {
		withKeptCode(t, func(t *testing.T, c *codeCluster) {
			c.deploy("a.3", 0, "ends", "waits")
			job := c.version("a.3.new")
			job.Checkpoints.Interval = 10 * time.Second
			c.Deploy(job)
			c.post("tick", "", "202") // returns at a checkpoint
			var ending sync.WaitGroup
			ending.Go(func() { c.endsOn("ends", "a.3") })
			time.Sleep(time.Second)
			c.is("ends", "running") // in the last checkpoint
			runs := jobmanager.RunID{Job: "job", Workflow: flowType}
			done, err := c.Jobs.Workflows().Repair(t.Context(), jobmanager.Repair{RunID: runs, Move: true, All: true, DryRun: dryRun})
			if err != nil || done.Refused != 0 || len(done.Runs) != 1 || done.Runs[0].Key != "waits" {
				t.Errorf("got %+v, %v; want only the run that waits", done, err)
			}
			ending.Wait()
		})
	}
}

func TestAResumeMovesARunOnlyIfABugHasPausedIt(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "bug", "healthy", "blocked")
		c.post("bug/signal.go", "fail", "202")
		c.is("bug", "paused: failed 1 time(s)")
		c.deploy("b.3.fixed", 3)
		c.post("bug/resume", "", "stays on its earlier code, because the current code cannot replay")
		c.post("blocked/signal.go", "call t/a x", "202")
		c.is("blocked", "paused: step 3: call to t/a")
		c.deploy("a.3.fixed", 3)
		for _, key := range []string{"bug", "healthy", "blocked"} {
			c.post(key+"/resume", "", "202")
		}
		c.endsOn("bug", "a.3.fixed")
		c.endsOn("healthy", "a.3")
		c.ask("blocked", "a.3")
	})
}

func TestARollbackPausesTheRunsOnTheWithdrawnCode(t *testing.T) {
	const withdrawn = "paused: a rollback has withdrawn the run's code; weir workflows resume"
	for _, rules := range []string{functions.Release060, ""} { // of the rollback's target
		withCode(t, func(t *testing.T, c *codeCluster) {
			c.rules = rules
			c.deploy("a.3.parent", 0, "good")
			c.rules = functions.Release060
			c.deploy("a.3.parent.bad", 1, "resumed", "moved", "idle")
			c.deploy("a.3.parent.worse", 4, "worse")
			view, err := c.Jobs.RollbackTo(t.Context(), "job", 1)
			if err != nil || !strings.Contains(fmt.Sprint(view.Warnings), "pauses 4 workflow runs on the withdrawn code") {
				t.Fatalf("got %q, %v", view.Warnings, err)
			}
			c.paused(4)
			c.is("idle", withdrawn)
			c.post("resumed/signal.go", "call t/child x", "202")
			c.post("worse/signal.go", "", "202")
			c.crash()
			c.is("resumed", withdrawn)
			c.paused(4)
			c.post("resumed/resume", "", "202")
			c.post("resumed/result", "", "200 a.3.parent.bad")
			c.repair("moved", jobmanager.Repair{Move: true})
			c.endsOn("moved", "a.3.parent")
			c.endsOn("good", "a.3.parent")
			c.paused(2)
			c.deploy("a.3.parent.next", 2)
			c.is("idle", withdrawn)
			c.Deploy(c.version("a.3.parent.bad"))
			c.endsOn("idle", "a.3.parent.bad")
			c.paused(1)
		})
	}
}

func TestRunsKeepTheirCodeFromTheLineOnAndAfterOptingOut(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.2", 0, "edition2")
		c.deploy("a.3.parent", 0, "before")
		const risk = "will move to this code, which may read stored inputs and results differently"
		view, err := c.Jobs.Deploy(t.Context(), c.version("a.3.parent.x"), jobmanager.DeployOptions{DryRun: true})
		if err != nil || !strings.Contains(fmt.Sprint(view.Warnings), "2 workflow runs "+risk) {
			t.Errorf("got %q, %v", view.Warnings, err)
		}
		c.rules = functions.Release060
		line := c.version("a.3.parent.line")
		line.Workflows.RunsBehind = functions.KeepRunsBehind
		view = c.Deploy(line)
		if len(view.Warnings) != 1 || !strings.Contains(view.Warnings[0], "the SDK of 2 workflow runs on earlier code cannot check") || view.DeploymentPlan.StayingRuns != 2 {
			t.Errorf("got %+v", view.DeploymentPlan)
		}
		c.post("during", "", "202")
		c.endsOn("edition2", "a.2")
		c.callsChild("before", "a.3.parent")
		c.rules = functions.Release040
		c.deploy("a.3.parent.out", 1, "after")
		c.deploy("a.3.parent.last", 1)
		c.callsChild("during", "a.3.parent.line")
		c.endsOn("after", "a.3.parent.last")
	})
}

func (c *codeCluster) deployWithChild(parent, child string) {
	job := c.version(parent)
	job.Modules = append(job.Modules, c.version(child).Modules[0])
	job.Modules[1].File = "child.wasm"
	c.Deploy(job)
}

func TestAChildInAnotherModuleStartsOnTheCodeOfItsParentsVersion(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deployWithChild("a.3", "child.3.old")
		c.post("k", "", "202")
		c.deployWithChild("a.3.new", "child.3.new")
		c.forget("a.3.parent")
		c.crash()
		c.keeps("child.3.old", true)
		c.keeps("child.3.new", false)
		c.callsChild("k", "child.3.old")
	})
}

// A checkpoint can have a child's start among its messages, and no run on the code that the start names.
func TestCodeThatHasStartedAChildStaysForAnHourWithoutRuns(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.retention = time.Minute
		c.deployWithChild("a.3", "child.3.old")
		c.post("k", "", "202")
		c.forget("a.3.parent")
		c.callsChild("k", "child.3.old")
		time.Sleep(55 * time.Minute)
		c.post("tick", "", "202")
		c.keeps("child.3.old", true)
		time.Sleep(10 * time.Minute)
		c.post("tock", "", "202")
		c.keeps("child.3.old", false)
	})
}

func TestManyReleasesWithWaitingRunsCostNoMemoryOrSlots(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		const releases = 200
		digest := func(i int) string { return fmt.Sprintf("a.3.parent.%d", i) }
		for i := range releases + 1 {
			job := sleepy(c.version(digest(i)))
			job.Parallelism = 1
			c.Deploy(job)
			c.post(strconv.Itoa(i), "", "202")
		}
		c.locked(func() {
			if c.most > 2 {
				t.Errorf("deployments had %d modules loaded at once; want only the old and the new one", c.most)
			}
		})
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.Tasks != 1 {
			t.Errorf("got %d tasks, %v; want one", view.Tasks, err)
		}
		stateAfter(t, c.Cluster, time.Minute, "job", jobmanager.Sleeping)
		c.keeps(digest(0), true)
		awake := c.version(digest(releases))
		awake.Parallelism = 1
		c.Deploy(awake)
		c.callsChild("0", digest(0))
		var wakes sync.WaitGroup
		for i := 1; i < releases; i++ {
			wakes.Go(func() { c.endsOn(strconv.Itoa(i), digest(i)) })
		}
		wakes.Wait()
		c.locked(func() {
			if c.most != 9 {
				t.Errorf("up to %d modules were loaded; want 8 earlier ones and the current one", c.most)
			}
		})
		time.Sleep(2 * time.Hour)
		c.keeps(digest(0), false)
	})
}
