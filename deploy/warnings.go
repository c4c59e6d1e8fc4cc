package deploy

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// warningDismisser is an optional interface of a Controller.
type warningDismisser interface {
	DismissWarnings(ctx context.Context, job string) (jobmanager.JobView, error)
}

func registerDismissWarnings(api huma.API, dismisser warningDismisser) {
	op := verbOperation("dismiss-warnings", "Hide the warnings that a job has raised, until they occur again")
	huma.Register(api, op, func(ctx context.Context, in *JobPath) (*body[jobmanager.JobView], error) {
		if dismisser == nil {
			return nil, unsupported("cannot dismiss warnings")
		}
		return bounded(ctx, func(ctx context.Context) (jobmanager.JobView, error) { return dismisser.DismissWarnings(ctx, in.Job) })
	})
}
