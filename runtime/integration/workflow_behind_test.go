package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// addRules deploys a module with the rules of 0.6.0 and a choice for the runs that are behind.
func (c *codeCluster) addRules(digest, choice string) (jobmanager.DeployedView, error) {
	c.rules = functions.Release060
	job := c.version(digest)
	job.Workflows.RunsBehind = choice
	return c.Jobs.Deploy(c.t.Context(), job, jobmanager.DeployOptions{AllowIncompatibleWorkflows: true}) // which is no choice
}

// answersOn checks which module answers a run's queries.
func (c *codeCluster) answersOn(key, digest string) {
	c.t.Helper()
	id := jobmanager.RunID{Job: "job", Workflow: flowType, Key: key}
	for range 2 { // each may only start to load a module
		_, _ = c.Jobs.Workflows().Ask(c.t.Context(), id, functions.WorkflowQuery, jobmanager.Signal{Name: "code"})
		time.Sleep(time.Second)
	}
	c.post(key+"/query.code", "", "200 "+digest)
}

func TestAddingCompatibilityNeedsAChoiceForRunsThatAreBehind(t *testing.T) {
	for _, first := range []string{"a.2", "a.3"} {
		for _, adds := range []string{"a.3.fixed", "a.3.new"} { // the running module, or another
			for choice, want := range map[string]string{functions.MoveRunsBehind: "a.3.fixed", functions.KeepRunsBehind: first} {
				withCode(t, func(t *testing.T, c *codeCluster) {
					c.deploy(first, 0, "soon", "late")
					c.deploy("b.3", 2, "differs")
					c.deploy("a.3.fixed", 1, "level")
					if _, err := c.addRules(adds, ""); err == nil || !strings.Contains(err.Error(), "2 workflow runs would move") {
						t.Fatalf("got %v", err)
					}
					c.ok(c.addRules(adds, choice))
					c.endsOn("level", "a.3.fixed")
					c.post("soon/signal.go", "wait", "202")
					c.forget("a.3")
					c.crash()
					c.endsOn("soon", want)
					c.endsOn("differs", "b.3")
					c.answersOn("late", want)
					c.endsOn("late", want)
				})
			}
		}
	}
}

func TestARunThatIsDueToMoveWaitsForThatCode(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "late")
		c.deploy("a.3.fixed", 0)
		c.ok(c.addRules("a.3.new", functions.MoveRunsBehind))
		c.forget("a.3")
		c.keeps("a.3.fixed", true) // although no run is on it yet
		gate := make(chan struct{})
		c.locked(func() { c.slow["a.3.fixed"] = gate })
		c.post("late/signal.go", "", "202")
		c.is("late", "running")
		close(gate)
		c.post("late/result", "", "200 a.3.fixed")
	})
}

func TestTheChoiceAppliesToEarlierStateAndOutlastsASavepoint(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "restored", "saved")
		c.deploy("a.3.fixed", 0)
		point, err := c.Jobs.CreateRestorePoint(t.Context(), "job", "")
		c.ok(nil, err)
		c.ok(c.addRules("a.3.new", functions.MoveRunsBehind))
		request := jobmanager.RestoreRequest{At: fmt.Sprint(point.Checkpoint)}
		request.KeepCode = true
		c.ok(c.Jobs.Restore(t.Context(), "job", request))
		c.endsOn("restored", "a.3.fixed")
		c.ok(c.Jobs.StopWithSavepoint(t.Context(), "job", "saved"))
		c.ok(nil, c.Jobs.Delete(t.Context(), "job"))
		c.ok(c.Jobs.Deploy(t.Context(), c.version("a.3.copy"), jobmanager.DeployOptions{Savepoint: "saved"}))
		c.endsOn("saved", "a.3.fixed")
	})
}

func TestARunThatIsBehindPausesInsteadOfLosingAValue(t *testing.T) {
	for _, adds := range []string{"a.3.rejects", "a.3.new"} {
		withCode(t, func(t *testing.T, c *codeCluster) {
			c.deploy("a.3", 0, "late")
			c.deploy("a.3.rejects", 0)
			job := c.version(adds)
			job.Compatibility, job.Workflows.RunsBehind = functions.Release070, functions.MoveRunsBehind
			c.Deploy(job)
			c.answersOn("late", "a.3")
			c.post("late/signal.go", "", "202")
			c.is("late", "paused: runsBehind has not moved the run, because module a.3.rejects would not read")
			c.ok(c.Jobs.Workflows().ResumeAll(t.Context(), "job", flowType))
			c.post("late/result", "", "200 a.3")
		})
	}
}

func TestARunThatKeepsItsCodeIsNeverBehind(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "keeps")
		c.rules = functions.Release040
		c.deploy("a.3.bug", 1, "behind")
		c.deploy("a.3.fixed", 1)
		c.ok(c.addRules("a.3.fixed", functions.MoveRunsBehind))
		c.endsOn("keeps", "a.3")
		c.endsOn("behind", "a.3.fixed")
	})
}

func TestMoveIncludesFinishedRunsOnRequest(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "flag", "status")
		for _, key := range []string{"flag", "status"} { // a result that any module repeats
			c.post(key+"/signal.go", "call t/a k", "202")
			c.post(key+"/result", "", "200 a.3")
		}
		c.deploy("a.3.fixed", 0)
		move := func(how jobmanager.Repair, want int) {
			t.Helper()
			how.RunID, how.Move = jobmanager.RunID{Job: "job", Workflow: flowType}, true
			if done, err := c.Jobs.Workflows().Repair(t.Context(), how); err != nil || done.Repaired != want {
				t.Errorf("got %+v, %v; want %d runs", done, err, want)
			}
		}
		move(jobmanager.Repair{All: true}, 0)
		c.answersOn("flag", "a.3")
		move(jobmanager.Repair{Prefix: "f", Finished: true}, 1)
		move(jobmanager.Repair{Statuses: []string{"completed"}}, 1)
		for _, key := range []string{"flag", "status"} {
			c.answersOn(key, "a.3.fixed")
			c.post(key+"/result", "", "200 a.3")
		}
		time.Sleep(c.retention + time.Minute)
		if _, err := c.Jobs.Workflows().Describe(t.Context(), jobmanager.RunID{Job: "job", Workflow: flowType, Key: "flag"}, ""); err == nil {
			t.Error("the moved run has not expired")
		}
	})
}

func TestRemovingACalleeWarnsAndAResumeCountsTheRunsThatStay(t *testing.T) {
	withKeptCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "calls")
		const want = "this version removes t/a, which 1 waiting workflow run may still call"
		if view := c.Deploy(c.version("b.3")); !strings.Contains(fmt.Sprint(view.Warnings), want) {
			t.Errorf("got %q", view.Warnings)
		}
		c.post("calls/signal.go", "call t/a k", "202")
		c.is("calls", "paused")
		c.deploy("a.3.again", 1)
		if done, err := c.Jobs.Workflows().ResumeAll(t.Context(), "job", flowType); err != nil || done != (jobmanager.ResumedRuns{Resumed: 1, Stayed: 1}) {
			t.Errorf("got %+v, %v", done, err)
		}
	})
}

func TestOnlyANewJobIsWarnedOfOldDefaults(t *testing.T) {
	for _, want := range []struct {
		digest, rules      string
		ofRules, ofEdition bool
	}{{"a.1", "", true, true}, {"a.3", "", true, false}, {"a.1", functions.Release040, false, true}, {"a.3", functions.Release070, false, false}} {
		withCode(t, func(t *testing.T, c *codeCluster) {
			c.rules = want.rules
			got := fmt.Sprint(c.Deploy(c.version(want.digest)).Warnings)
			if strings.Contains(got, "compatibility: 0.7.0") != want.ofRules || strings.Contains(got, "weir.Edition(3)") != want.ofEdition {
				t.Errorf("%+v: got %s", want, got)
			}
			if got := c.Deploy(c.version(want.digest + ".next")).Warnings; len(got) > 0 {
				t.Errorf("%+v: the second version has the warnings %q", want, got)
			}
		})
	}
}
