package integration_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestARunPausesIfItContinuesAsNewIntoCodeThatCannotReadItsInput(t *testing.T) {
	for _, test := range []struct{ first, next, cause string }{
		{"a.3", "b.3.rejects", "invalid input"},
		{"a.2", "b.3.drops", "drop the field $.cents"},
	} {
		withCode(t, func(t *testing.T, c *codeCluster) {
			c.deploy(test.first, 0, "fixed", "restarted")
			c.deploy(test.next, 2, "new")
			for _, key := range []string{"fixed", "restarted", "new"} {
				c.post(key+"/signal.go", `continue {"cents":5}`, "202")
			}
			c.endsOn("new", test.next) // its own code wrote the input
			time.Sleep(2 * time.Second)
			run, err := c.Jobs.Workflows().Describe(t.Context(), jobmanager.RunID{Job: "job", Workflow: flowType, Key: "fixed"}, "")
			if err != nil || run.Status != "paused" || !strings.Contains(run.Error, test.cause) {
				t.Fatalf("got %+v, %v", run.WorkflowRun, err)
			}
			c.repair("restarted", jobmanager.Repair{ToStep: 1, NewKeys: "all"})
			c.endsOn("restarted", test.next)
			c.deploy("b.3", 0)
			c.post("fixed/resume", "", "202")
			c.endsOn("fixed", "b.3")
		})
	}
}

func TestAResetMovesARunOnlyIfTheCurrentCodeReplaysWhatItKeeps(t *testing.T) {
	withCode(t, func(t *testing.T, c *codeCluster) {
		c.deploy("a.3", 0, "refused", "moves")
		refuses := func(want string) {
			t.Helper()
			how := jobmanager.Repair{RunID: jobmanager.RunID{Job: "job", Workflow: flowType, Key: "refused"}, ToStep: 2, NewKeys: "none"}
			if _, err := c.Jobs.Workflows().Repair(t.Context(), how); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		c.deploy("b.3", 2)
		refuses("differs from step 1 on")
		c.deploy("a.2", 2)
		refuses("the run has edition 3, and the module has edition 2")
		c.endsOn("refused", "a.3")
		c.deploy("a.3.fixed", 0)
		c.repair("moves", jobmanager.Repair{ToStep: 2, NewKeys: "none"})
		c.behind("[]")
		c.endsOn("moves", "a.3.fixed")
	})
}
