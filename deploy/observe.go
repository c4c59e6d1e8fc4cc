package deploy

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// observer is an optional extension of Controller, for dashboards.
type observer interface {
	Overview(ctx context.Context, only string) ([]jobmanager.JobSummary, error)
	History(ctx context.Context, job string, after time.Time) (jobmanager.MetricHistory, error)
	CheckpointStats(ctx context.Context, job string) (jobmanager.CheckpointStats, error)
	Heat(ctx context.Context, job string) (jobmanager.KeyHeat, error)
	SearchKeys(ctx context.Context, job string, function functions.TypeName, search jobmanager.KeySearch) (jobmanager.KeyMatches, error)
	Timeline(ctx context.Context, job string, function functions.TypeName, key, cursor string, wait bool) (jobmanager.Timeline, error)
	KeyHistory(ctx context.Context, job string, function functions.TypeName, key, at string) (jobmanager.KeyHistory, error)
	Timers(ctx context.Context, job string, function functions.TypeName, key string) (jobmanager.PendingView, error)
	EditTimer(ctx context.Context, job string, function functions.TypeName, key string, edit jobmanager.TimerEdit) error
}

// dashboardRoutes serves the dashboard API.
type dashboardRoutes struct {
	*API
	controller observer // may be nil
}

var errNoObserver = unsupported("does not provide the dashboard API")

// observe registers a GET that the observer serves.
func observe[I, V any](a dashboardRoutes, api huma.API, op huma.Operation, call func(context.Context, observer, *I) (V, error)) {
	op.Method, op.Tags, op.Errors = http.MethodGet, []string{"dashboard"}, append(op.Errors, http.StatusNotFound)
	huma.Register(api, op, func(ctx context.Context, in *I) (*body[V], error) {
		if a.controller == nil {
			return nil, errNoObserver
		}
		return bounded(ctx, func(ctx context.Context) (V, error) { return call(ctx, a.controller, in) })
	})
}

type overviewInput struct {
	Job string `query:"job" maxLength:"255" doc:"Return only this job."`
}

type historyInput struct {
	JobPath
	After time.Time `query:"after" doc:"Return only points after this time."`
}

func (a dashboardRoutes) register(api huma.API) {
	observe(a, api, huma.Operation{
		OperationID: "get-overview", Path: "/v1/overview", Summary: "Summarize all jobs, with their load and problems",
		Extensions: needs(access.Viewer, inAnyNamespace),
	}, func(ctx context.Context, o observer, in *overviewInput) ([]jobmanager.JobSummary, error) {
		var err error
		if in.Job != "" {
			if in.Job, err = viewOf(ctx, &a.names.jobs).Resolve(ctx, in.Job, ""); err != nil {
				return nil, err
			}
		}
		all, err := o.Overview(ctx, in.Job)
		return slices.DeleteFunc(all, func(s jobmanager.JobSummary) bool { return !canView(ctx, s.Namespace) }), err
	})
	observe(a, api, huma.Operation{
		OperationID: "get-metric-history", Path: "/v1/jobs/{job}/metrics", Summary: "Get a job's metrics of the last hour",
	}, func(ctx context.Context, o observer, in *historyInput) (jobmanager.MetricHistory, error) {
		return o.History(ctx, in.Job, in.After)
	})
	observe(a, api, huma.Operation{
		OperationID: "get-checkpoint-stats", Path: "/v1/jobs/{job}/checkpoint-stats", Summary: "Get the phases of recent checkpoints",
	}, func(ctx context.Context, o observer, in *JobPath) (jobmanager.CheckpointStats, error) {
		return o.CheckpointStats(ctx, in.Job)
	})
	observe(a, api, huma.Operation{
		OperationID: "get-heat", Path: "/v1/jobs/{job}/heat", Summary: "Get the load of the key groups and the hottest keys",
		Description: "The first request starts sampling and takes a second. Sampling ends 30 seconds after the last request.",
	}, func(ctx context.Context, o observer, in *JobPath) (jobmanager.KeyHeat, error) {
		return o.Heat(ctx, in.Job)
	})
	a.registerKeyViews(api)
	a.registerTimerEdits(api)
}
