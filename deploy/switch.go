package deploy

import (
	"context"
	"time"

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
	AllowIncompatibleWorkflows bool `query:"allowIncompatibleWorkflows" doc:"Switch even if unfinished workflow runs cannot be replayed. Each such run pauses at its next event."`
}

func (q *SwitchQuery) options() jobmanager.SwitchOptions {
	return jobmanager.SwitchOptions{AllowIncompatibleWorkflows: q.AllowIncompatibleWorkflows}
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
		return c.RollbackWith(ctx, in.Job, version, in.options())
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
		return nil, answer(err)
	}
	return &body[V]{Body: v}, nil
}
