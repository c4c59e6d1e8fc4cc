package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// jobChanger changes existing jobs.
type jobChanger interface {
	Cancel(ctx context.Context, job string) (jobmanager.JobView, error)
	CancelDiscarding(ctx context.Context, job string) (jobmanager.JobView, error)
	Restart(ctx context.Context, job string) (jobmanager.JobView, error)
	Rollback(ctx context.Context, job string) (jobmanager.JobView, error)
	Pause(ctx context.Context, job string) (jobmanager.JobView, error)
	Resume(ctx context.Context, job string) (jobmanager.JobView, error)
	Scale(ctx context.Context, job string, parallelism int, options jobmanager.DeployOptions) (jobmanager.DeployedView, error)
	Divert(ctx context.Context, job, lane string) (jobmanager.LaneView, error)
	Redrive(ctx context.Context, job string, ids []string) (jobmanager.RedriveView, error)
}

// versionSwitcher is an optional extension of Controller.
type versionSwitcher interface {
	RollbackTo(ctx context.Context, job string, version int) (jobmanager.JobView, error)
}

type divertInput struct {
	JobPath
	Body struct {
		Lane string `json:"lane" minLength:"1" doc:"Lane ID, from GET /v1/jobs/{job}/outbox."`
	}
}

type rollbackInput struct {
	SwitchQuery
	Version int `query:"version" required:"true" minimum:"1" doc:"A version from GET /v1/jobs/{job}/versions."`
}

type scaleInput struct {
	JobPath
	DryRun bool `query:"dryRun" doc:"Validate the request without changing anything."`
	Body   struct {
		Parallelism int `json:"parallelism" minimum:"1" doc:"New number of tasks, at most the job's number of key groups."`
	}
}

type redriveInput struct {
	JobPath
	Body struct {
		IDs []string `json:"ids,omitempty" maxItems:"1000" doc:"IDs of the dead letters to redrive. If absent or empty, all are redriven."`
	}
}

// registerVerbs adds what changes a job that exists.
func (a *API) registerVerbs(api huma.API, c jobChanger) {
	for _, verb := range []struct {
		name, summary string
		call          func(context.Context, string) (jobmanager.JobView, error)
	}{
		{"cancel", "Cancel a job without a final checkpoint", c.Cancel},
		{"discard-output", "Cancel a job and discard its committed but unpublished output", c.CancelDiscarding},
		{"restart", "Restart a job, taking a final checkpoint first if it is running", a.guard.withinPolicy(c.Restart)},
		{"pause", "Take a final checkpoint, pause the job and release its slots", c.Pause},
		{"resume", "Resume a job from its last checkpoint", a.guard.withinPolicy(c.Resume)},
	} {
		huma.Register(api, verbOperation(verb.name, verb.summary),
			func(ctx context.Context, in *JobPath) (*body[jobmanager.JobView], error) {
				return bounded(ctx, func(ctx context.Context) (jobmanager.JobView, error) { return verb.call(ctx, in.Job) })
			})
	}
	huma.Register(api, verbOperation("rollback", "Roll back to the previous version, keeping the current state"),
		func(ctx context.Context, in *SwitchQuery) (*body[jobmanager.JobView], error) {
			if checked, ok := c.(checkedSwitcher); ok {
				return rollBack(ctx, checked, in, 0)
			}
			return bounded(ctx, func(ctx context.Context) (jobmanager.JobView, error) { return c.Rollback(ctx, in.Job) })
		})
	checked, _ := c.(checkedSwitcher)
	registerDryRuns(api, checked)
	scale := verbOperation("scale", "Change the parallelism of a running job")
	scale.Errors = append(scale.Errors, http.StatusUnprocessableEntity, http.StatusTooManyRequests)
	huma.Register(api, scale, func(ctx context.Context, in *scaleInput) (*body[jobmanager.DeployedView], error) {
		return bounded(ctx, func(ctx context.Context) (jobmanager.DeployedView, error) {
			return c.Scale(ctx, in.Job, in.Body.Parallelism, jobmanager.DeployOptions{DryRun: in.DryRun, Conditions: &callerOf(ctx).conditions})
		})
	})
	huma.Register(api, verbOperation("divert", "Move a permanently rejected output record to the dead-letter topic"),
		func(ctx context.Context, in *divertInput) (*body[jobmanager.LaneView], error) {
			return bounded(ctx, func(ctx context.Context) (jobmanager.LaneView, error) {
				if err := a.guard.checkPolicy(ctx, in.Job); err != nil { // diverting resumes the job
					return jobmanager.LaneView{}, err
				}
				return c.Divert(ctx, in.Job, in.Body.Lane)
			})
		})
	huma.Register(api, verbOperation("redrive", "Resend dead letters to their original destinations"),
		func(ctx context.Context, in *redriveInput) (*body[jobmanager.RedriveView], error) {
			return bounded(ctx, func(ctx context.Context) (jobmanager.RedriveView, error) {
				return c.Redrive(ctx, in.Job, in.Body.IDs)
			})
		})
}

// registerRollbackTo adds a separate route, because an older server would ignore a parameter of
// rollback and pick another version.
func registerRollbackTo(api huma.API, c versionSwitcher) {
	op := verbOperation("rollback-to", "Switch to a retained version, keeping the current state")
	huma.Register(api, op, func(ctx context.Context, in *rollbackInput) (*body[jobmanager.JobView], error) {
		if checked, ok := c.(checkedSwitcher); ok {
			return rollBack(ctx, checked, &in.SwitchQuery, in.Version)
		}
		if c == nil {
			return nil, newProblem(http.StatusConflict, "no-older-version", "cannot roll back to that version", "this controller can only return to the previous version")
		}
		return bounded(ctx, func(ctx context.Context) (jobmanager.JobView, error) { return c.RollbackTo(ctx, in.Job, in.Version) })
	})
}

func verbOperation(verb, summary string) huma.Operation {
	return huma.Operation{
		OperationID:     verb + "-job",
		Method:          http.MethodPost,
		Path:            "/v1/jobs/{job}:" + verb,
		Summary:         summary,
		Tags:            []string{"jobs"},
		BodyReadTimeout: bodyTimeout,
		Errors:          []int{http.StatusNotFound, http.StatusConflict, http.StatusServiceUnavailable, http.StatusGatewayTimeout},
	}
}
