package deploy

import (
	"cmp"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// historyDeleter is an optional extension of Controller.
type historyDeleter interface {
	DeleteHistory(ctx context.Context, job string, d jobmanager.HistoryDeletion) (jobmanager.DeletedHistory, error)
}

func registerHistoryDeletion(api huma.API, controller historyDeleter) {
	huma.Register(api, huma.Operation{
		OperationID: "delete-history", Method: http.MethodPost, Path: "/v1/jobs/{job}/history/delete", Tags: []string{"state"},
		Summary: "Delete the history of all keys of a job or function",
		Errors:  []int{http.StatusNotFound, http.StatusConflict},
	}, func(ctx context.Context, in *struct {
		JobPath
		Asker
		Function string `query:"function" doc:"Only this function, as NAMESPACE/NAME."`
		DryRun   bool   `query:"dryRun" doc:"Return the plan without changing anything."`
	}) (_ *body[jobmanager.DeletedHistory], err error) {
		if controller == nil {
			return nil, unsupported("cannot delete history")
		}
		deletion := jobmanager.HistoryDeletion{DryRun: in.DryRun, By: in.by()}
		if in.Function != "" {
			if deletion.Function, err = functions.ParseTypeName(in.Function); err != nil {
				return nil, newProblem(http.StatusUnprocessableEntity, "function-type", "invalid function type", err.Error())
			}
		}
		callerOf(ctx).audit.Detail = cmp.Or(in.Function, "all functions")
		return unbounded(ctx, func(ctx context.Context) (jobmanager.DeletedHistory, error) {
			return controller.DeleteHistory(ctx, in.Job, deletion)
		})
	})
}
