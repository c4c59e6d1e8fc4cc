package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/offsetplan"
)

// offsetSetter is an optional extension of Controller.
type offsetSetter interface {
	Offsets(ctx context.Context, job string) (offsetplan.JobOffsets, error)
	SetOffsets(ctx context.Context, job string, change offsetplan.OffsetChange) (offsetplan.JobOffsets, error)
}

type offsetRoutes struct{ controller offsetSetter }

func (a offsetRoutes) register(api huma.API) {
	operation := func(id, method, summary string) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: "/v1/jobs/{job}/offsets", Summary: summary, Tags: []string{"jobs"},
			Errors: []int{http.StatusNotFound, http.StatusConflict},
		}
	}
	huma.Register(api, operation("get-offsets", http.MethodGet, "List the position, end and lag of each Kafka partition"),
		func(ctx context.Context, in *JobPath) (*body[offsetplan.JobOffsets], error) {
			if a.controller == nil {
				return nil, unsupported("cannot list offsets")
			}
			return unbounded(ctx, func(ctx context.Context) (offsetplan.JobOffsets, error) { return a.controller.Offsets(ctx, in.Job) })
		})
	huma.Register(api, operation("set-offsets", http.MethodPost, "Set where Kafka ingresses continue, and keep the state"),
		func(ctx context.Context, in *struct {
			JobPath
			Asker
			DryRun bool `query:"dryRun" doc:"Return the plan without changing anything."`
			Body   offsetplan.OffsetChange
		}) (*body[offsetplan.JobOffsets], error) {
			if a.controller == nil {
				return nil, unsupported("cannot set offsets")
			}
			in.Body.DryRun, in.Body.By = in.DryRun, in.by()
			return unbounded(ctx, func(ctx context.Context) (offsetplan.JobOffsets, error) { return a.set(ctx, in.Job, in.Body) })
		})
}

func (a offsetRoutes) set(ctx context.Context, job string, change offsetplan.OffsetChange) (offsetplan.JobOffsets, error) {
	view, err := a.controller.SetOffsets(ctx, job, change)
	detail := fmt.Sprintf("to %.200q", change.To)
	if err == nil {
		detail += fmt.Sprintf(", partitions: %d, skipped: %d, read again: %d, restore point: %d", len(view.Partitions), view.Skipped, view.Repeated, view.Undo)
	}
	if change.AcceptRepeats {
		detail += ", repeats accepted"
	}
	callerOf(ctx).audit.Detail = detail
	return view, err
}
