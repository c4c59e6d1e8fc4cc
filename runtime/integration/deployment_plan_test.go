package integration_test

import (
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestEveryWayToAVersionHasTheSamePlan(t *testing.T) {
	type way func(t *testing.T, c *runtimetest.Cluster, open *functions.Job, dryRun bool) (*deployplan.Plan, error)
	for name, plan := range map[string]way{
		"deploy": func(t *testing.T, c *runtimetest.Cluster, open *functions.Job, dryRun bool) (*deployplan.Plan, error) {
			view, err := c.Jobs.Deploy(t.Context(), open, jobmanager.DeployOptions{DryRun: dryRun})
			return view.DeploymentPlan, err
		},
		"rollback": func(t *testing.T, c *runtimetest.Cluster, _ *functions.Job, dryRun bool) (*deployplan.Plan, error) {
			view, err := c.Jobs.RollbackWith(t.Context(), "job", 0, jobmanager.SwitchOptions{DryRun: dryRun})
			return view.DeploymentPlan, err
		},
		"promotion": func(t *testing.T, c *runtimetest.Cluster, open *functions.Job, dryRun bool) (*deployplan.Plan, error) {
			if dryRun {
				startShadow(t, c, open)
			}
			view, err := c.Jobs.PromoteShadowWith(t.Context(), "job", jobmanager.SwitchOptions{DryRun: dryRun})
			return view.DeploymentPlan, err
		},
		"restore": func(t *testing.T, c *runtimetest.Cluster, _ *functions.Job, dryRun bool) (*deployplan.Plan, error) {
			view, err := c.Jobs.Restore(t.Context(), "job", jobmanager.RestoreRequest{DryRun: dryRun})
			return view.DeploymentPlan, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := shadowCluster(t, nil)
				c.Start()
				c.AwaitTaskManagers()
				open, closed := c.Job("job", "v1", 1, "t/echo"), c.Job("job", "v1", 1, "t/echo")
				open.HTTP.Callers, closed.HTTP.Private = []string{"shop/*"}, []string{"t/echo"}
				c.Deploy(open)
				c.Call("t/echo", "ann", "x")
				c.Deploy(closed)

				tried, err := plan(t, c, open, true)
				if job, _ := c.Jobs.Job(t.Context(), "job"); err != nil || job.Version != 2 {
					t.Fatalf("after the dry run, version %d runs: %v", job.Version, err)
				}
				done, err := plan(t, c, open, false)
				if err != nil || !reflect.DeepEqual(tried, done) {
					t.Fatalf("got %+v, %v; the dry run had %+v", done, err, tried)
				}
				changes := []deployplan.Change{
					{Action: "added", Kind: "setting", Name: "http.callers", To: "shop/*"},
					{Action: "removed", Kind: "setting", Name: "http.private", From: "t/echo"},
				}
				widens := []string{"this version opens t/echo to requests; check http.private", "this version accepts calls from shop/*; check http.callers"}
				if !slices.Equal(done.Changes, changes) || !slices.Equal(done.Widens, widens) || !done.Restarts || done.Previous != 2 {
					t.Errorf("got %+v", done)
				}

				c.Stop()
				c.Start()
				c.Ready()
				versions, err := c.Jobs.Versions(t.Context(), "job")
				at := slices.IndexFunc(versions, func(v jobmanager.VersionView) bool { return v.Current })
				if err != nil || versions[at].Version != done.Version || !reflect.DeepEqual(versions[at].DeploymentPlan, done.Stored()) {
					t.Errorf("the current version has %+v, %v; want %+v", versions[at].DeploymentPlan, err, done.Stored())
				}
			})
		})
	}
}

func TestARemovedFunctionIsNamedByThePlanAndByMessagesToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
		vehicle := runtimetest.Function{Type: "t/vehicle", Run: func(c *runtimetest.Call) error {
			c.Send("t/billing#add", "all", nil)
			return nil
		}}
		billing := runtimetest.Function{Type: "t/billing", Handlers: []functions.HandlerSpec{{Name: "add", Access: "write"}}}
		c.Modules["both"], c.Modules["one"], c.Log, c.Piped = runtimetest.Module{vehicle, billing}, runtimetest.Module{vehicle}, io.Discard, true
		c.Start()
		c.AwaitTaskManagers()
		c.Deploy(c.Job("job", "both", 1, "t/vehicle"))
		view := c.Deploy(c.Job("job", "one", 1, "t/vehicle"))
		plan := view.DeploymentPlan
		if !slices.Contains(plan.Changes, deployplan.Change{Action: "removed", Kind: "function", Name: "t/billing"}) || plan.Restarts || view.Restarted {
			t.Errorf("got %+v with %+v", view, plan)
		}
		if p := c.Call("t/vehicle", "a", "").Problem; p == nil || !strings.Contains(p.Detail, "function t/billing was removed") {
			t.Errorf("got %+v", p)
		}
	})
}
