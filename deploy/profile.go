package deploy

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// profiler is an optional extension of Controller.
type profiler interface {
	Profile(ctx context.Context, job string, d time.Duration) (jobmanager.GuestProfile, error)
}

var _ profiler = (*jobmanager.Manager)(nil)

type profileInput struct {
	JobPath
	Seconds float64 `query:"seconds" default:"10" minimum:"0.1" maximum:"60" doc:"How long to sample."`
}

// registerProfile adds an action, so it needs the deployer role: sampling slows the job down.
func registerProfile(api huma.API, p profiler) {
	op := verbOperation("profile", "Sample the call stacks of a running job's functions")
	huma.Register(api, op, func(ctx context.Context, in *profileInput) (*body[jobmanager.GuestProfile], error) {
		if p == nil {
			return nil, unsupported("does not profile jobs")
		}
		return bounded(ctx, func(ctx context.Context) (jobmanager.GuestProfile, error) {
			return p.Profile(ctx, in.Job, time.Duration(in.Seconds*float64(time.Second)))
		})
	})
}
