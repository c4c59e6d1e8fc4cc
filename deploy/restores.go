package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// jobRestorer is an optional extension of Controller.
type jobRestorer interface {
	Restore(ctx context.Context, job string, r jobmanager.RestoreRequest) (jobmanager.RestoreView, error)
	RestorePoints(ctx context.Context, job string) (jobmanager.RestorePointList, error)
	CreateRestorePoint(ctx context.Context, job, at string) (jobmanager.Moment, error)
	DeleteRestorePoint(ctx context.Context, job string, number uint64) error
}

// RestoreQuery has the options of a restore. It is exported because huma ignores unexported embedded
// types.
type RestoreQuery struct {
	JobPath
	DryRun      bool `query:"dryRun" doc:"Return the plan without changing anything. To confirm it, restore the number in its point."`
	NewSnapshot bool `query:"newSnapshot" doc:"Let an ingress that cannot rewind read all of its source again."`

	ErasedRecords string `query:"erasedRecords" enum:"skip,read" doc:"Whether to skip or read the records of erased keys. Required if the plan has rereadsErased."`

	MoveTo       string `query:"moveTo" maxLength:"1024" doc:"ID of the Kafka cluster on which the job continues. Required for a point from before a move."`
	StartFrom    string `query:"startFrom" doc:"As in a deployment. Required if that is not the point's cluster."`
	RenameTopics string `query:"renameTopics" doc:"As in a deployment."`
}

type restoreRoutes struct {
	modules    *Modules
	controller jobRestorer
}

func registerRestoreRoute[In, Out any](api huma.API, c any, op huma.Operation, call func(context.Context, *In) (Out, error)) {
	huma.Register(api, op, func(ctx context.Context, in *In) (*body[Out], error) {
		if c == nil {
			return nil, unsupported("keeps no restore points")
		}
		return unbounded(ctx, func(ctx context.Context) (Out, error) { return call(ctx, in) })
	})
}

func (a restoreRoutes) register(api huma.API) {
	c := a.controller
	registerRestoreRoute(api, c, verbOperation("restore", "Return a job's code, state and input positions to an earlier moment"),
		func(ctx context.Context, in *struct {
			RestoreQuery
			replayplan.Options
			At string `query:"at" required:"true" minLength:"1" maxLength:"250" doc:"Number or time of a restore point or retained checkpoint."`
		}) (jobmanager.RestoreView, error) {
			return a.restore(ctx, &in.RestoreQuery, jobmanager.RestoreRequest{At: in.At, Options: in.Options})
		})
	registerRestoreRoute(api, c, verbOperation("rollback-with-state", "Return a job's code, state and input positions to the moment before a deployment"),
		func(ctx context.Context, in *struct {
			RestoreQuery
			replayplan.Options
			Version int `query:"version" minimum:"1" doc:"Return to the moment at which this version was replaced. The default undoes the last deployment."`
		}) (jobmanager.RestoreView, error) {
			return a.restore(ctx, &in.RestoreQuery, jobmanager.RestoreRequest{Version: in.Version, Options: in.Options})
		})
	points := func(id, method, path, summary string) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: "/v1/jobs/{job}/restore-points" + path, Summary: summary, Tags: []string{"jobs"},
			Errors: []int{http.StatusNotFound, http.StatusConflict},
		}
	}
	registerRestoreRoute(api, c, points("list-restore-points", http.MethodGet, "", "List restore points with their storage cost"),
		func(ctx context.Context, in *JobPath) (jobmanager.RestorePointList, error) {
			return c.RestorePoints(ctx, in.Job)
		})
	registerRestoreRoute(api, c, points("create-restore-point", http.MethodPost, "", "Keep a checkpoint as a restore point"),
		func(ctx context.Context, in *struct {
			JobPath
			At string `query:"at" maxLength:"250" doc:"Number or time of a retained checkpoint. The default is the latest."`
		}) (jobmanager.Moment, error) {
			return c.CreateRestorePoint(ctx, in.Job, in.At)
		})
	registerRestoreRoute(api, c, points("delete-restore-point", http.MethodDelete, "/{number}", "Delete a restore point, and list the others"),
		func(ctx context.Context, in *CheckpointPath) (jobmanager.RestorePointList, error) {
			if err := c.DeleteRestorePoint(ctx, in.Job, in.Number); err != nil {
				return jobmanager.RestorePointList{}, err
			}
			return c.RestorePoints(ctx, in.Job)
		})
}

func (a restoreRoutes) restore(ctx context.Context, in *RestoreQuery, r jobmanager.RestoreRequest) (jobmanager.RestoreView, error) {
	r.DryRun, r.NewSnapshot, r.ErasedRecords, r.Conditions = in.DryRun, in.NewSnapshot, in.ErasedRecords, &callerOf(ctx).conditions
	r.Move = offsetplan.Move{To: in.MoveTo, StartFrom: in.StartFrom, RenameTopics: in.RenameTopics}
	if a.modules != nil {
		r.CheckModule = func(digest string) error {
			_, err := a.modules.Get(digest)
			return err
		}
	}
	view, err := a.controller.Restore(ctx, in.Job, r)
	if view.Point.Checkpoint != 0 {
		callerOf(ctx).audit.Detail = fmt.Sprintf("%s, version %d", view.Point, view.Version)
	}
	if view.ErasedRecords != "" {
		callerOf(ctx).audit.Detail += ", erased records: " + string(view.ErasedRecords)
	}
	if view.Replay != nil && view.Replay.Skipped > 0 {
		callerOf(ctx).audit.Detail += fmt.Sprintf(", input left out: %d", view.Replay.Skipped)
	}
	return view, err
}
