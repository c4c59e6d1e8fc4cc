package integration_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestOpeningAJobWarns(t *testing.T) {
	ruled := func(allow string, anonymous bool) functions.HTTPPolicy {
		return functions.HTTPPolicy{
			Auth:  functions.EndUserAuth{Issuer: "https://127.0.0.1", Audience: "app"},
			Rules: map[string]functions.AccessRule{"t/count": {Allow: allow, Anonymous: anonymous}},
		}
	}
	for want, change := range map[string]struct{ closed, open functions.HTTPPolicy }{
		"removes http.auth and http.rules":       {closed: ruled("true", false)},
		"no longer requires a token for t/count": {ruled("true", false), ruled("true", true)},
		"removes the condition for t/count":      {ruled("claims.sub == key", false), ruled("true", false)},
		"opens t/count, t/split to requests":     {closed: functions.HTTPPolicy{Private: []string{"t/count"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, wordSteps(nil))
			deploy := func(policy functions.HTTPPolicy, dryRun bool) string {
				job := wordJob(t, c, "")
				job.HTTP.HTTPPolicy = policy
				view, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{DryRun: dryRun})
				if err != nil {
					t.Fatal(err)
				}
				return strings.Join(view.Warnings, "\n")
			}
			if got := deploy(change.open, false); strings.Contains(got, want) {
				t.Errorf("creating an open job warned: %s", got)
			}
			if got := deploy(change.closed, false); got != "" && !strings.HasPrefix(got, "this version adds rules for t/count: ") {
				t.Errorf("closing the job warned: %s", got)
			}
			if got := deploy(change.open, true); !strings.Contains(got, want) {
				t.Errorf("deployment: got %q, want %q", got, want)
			}
			if view, err := c.Jobs.Rollback(t.Context(), "job"); err != nil || !strings.Contains(strings.Join(view.Warnings, "\n"), want) {
				t.Errorf("rollback: got %q, %v; want %q", view.Warnings, err, want)
			}
		})
	}
}
