package deploy

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// replayTimeout replaces callTimeout for a request that may replay every run of a job's workflows.
const replayTimeout = time.Hour

// checkedSwitcher is an optional extension of Controller. It changes a job's version with options.
type checkedSwitcher interface {
	HasWorkflows(job string) bool
	RollbackWith(ctx context.Context, job string, version int, options jobmanager.SwitchOptions) (jobmanager.JobView, error)
	PromoteShadowWith(ctx context.Context, job string, options jobmanager.SwitchOptions) (jobmanager.DeployedView, error)
}

// SwitchQuery names a job whose version changes. It is exported because huma ignores unexported
// embedded types.
type SwitchQuery struct {
	JobPath
	AllowIncompatibleWorkflows bool   `query:"allowIncompatibleWorkflows" doc:"Switch even if unfinished workflow runs cannot be replayed. Each such run pauses at its next event."`
	AllowNonRestoredState      bool   `query:"allowNonRestoredState" doc:"Accept all losses of stored values, pending messages and parts of a savepoint, including unintended ones. Prefer acceptLoss."`
	AcceptLoss                 string `query:"acceptLoss" doc:"Losses to accept, one per line, each as the name of an entry in the plan's losses."`
}

func (q *SwitchQuery) options(c *caller) jobmanager.SwitchOptions {
	return jobmanager.SwitchOptions{
		AllowIncompatibleWorkflows: q.AllowIncompatibleWorkflows, AllowNonRestoredState: q.AllowNonRestoredState,
		AcceptLoss: q.AcceptLoss, Conditions: &c.conditions,
	}
}

func switchTimeout(workflows bool) time.Duration {
	if workflows {
		return replayTimeout
	}
	return callTimeout
}

// rollBack switches to a retained version, or to the previous one if version is 0.
func rollBack(ctx context.Context, c checkedSwitcher, in *SwitchQuery, version int) (*body[jobmanager.JobView], error) {
	return within(ctx, switchTimeout(c.HasWorkflows(in.Job)), func(ctx context.Context) (jobmanager.JobView, error) {
		return c.RollbackWith(ctx, in.Job, version, in.options(callerOf(ctx)))
	})
}

type planRollbackInput struct {
	SwitchQuery
	Version int `query:"version" minimum:"0" doc:"A version from GET /v1/jobs/{job}/versions. The default is the previous one."`
}

// registerDryRuns adds the dry runs of a rollback and a promotion. They are separate routes, because
// an older server would ignore a parameter and make the change. c may be nil.
func registerDryRuns(api huma.API, c checkedSwitcher) {
	dryRun := func(ctx context.Context, in *SwitchQuery, plan func(context.Context, jobmanager.SwitchOptions) (jobmanager.DeployedView, error)) (*body[jobmanager.DeployedView], error) {
		if c == nil {
			return nil, unsupported("does not plan changes")
		}
		options := in.options(callerOf(ctx))
		options.DryRun = true
		return within(ctx, switchTimeout(c.HasWorkflows(in.Job)), func(ctx context.Context) (jobmanager.DeployedView, error) { return plan(ctx, options) })
	}
	huma.Register(api, verbOperation("plan-rollback", "Return the plan of a rollback, and change nothing"),
		func(ctx context.Context, in *planRollbackInput) (*body[jobmanager.DeployedView], error) {
			return dryRun(ctx, &in.SwitchQuery, func(ctx context.Context, options jobmanager.SwitchOptions) (jobmanager.DeployedView, error) {
				job, err := c.RollbackWith(ctx, in.Job, in.Version, options)
				if err != nil {
					return jobmanager.DeployedView{}, err
				}
				p := job.DeploymentPlan
				return jobmanager.DeployedView{
					Job: job.Name, Version: p.Version, Previous: p.Previous, Unchanged: p.Version == p.Previous, DryRun: true,
					Checked: p.Checked, Warnings: job.Warnings, DeploymentPlan: p,
				}, nil
			})
		})
	huma.Register(api, verbOperation("plan-promotion", "Return the plan of promoting the shadow, and change nothing"),
		func(ctx context.Context, in *SwitchQuery) (*body[jobmanager.DeployedView], error) {
			return dryRun(ctx, in, func(ctx context.Context, options jobmanager.SwitchOptions) (jobmanager.DeployedView, error) {
				return c.PromoteShadowWith(ctx, in.Job, options)
			})
		})
}

// within is bounded with another time limit.
func within[V any](ctx context.Context, limit time.Duration, call func(context.Context) (V, error)) (*body[V], error) {
	bodyParsed(ctx)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	v, err := call(ctx)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, answer(unlessReplaced(ctx, err))
	}
	return &body[V]{Body: v}, nil
}
