package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// savepointStore creates and manages savepoints.
type savepointStore interface {
	Stop(ctx context.Context, job string) (jobmanager.JobView, error)
	StopWithSavepoint(ctx context.Context, job, savepoint string) (jobmanager.JobView, error)
	CreateSavepoint(ctx context.Context, job, savepoint string) (jobmanager.SavepointView, error)
	Savepoints(ctx context.Context) ([]jobmanager.SavepointView, error)
	Savepoint(ctx context.Context, savepoint string) (jobmanager.SavepointView, error)
	VerifySavepoint(ctx context.Context, savepoint string) (jobmanager.SavepointView, error)
	DeleteSavepoint(ctx context.Context, savepoint string) error
}

// successorStopper is StopWithSavepoint that holds requests for a job restored from the savepoint.
type successorStopper interface {
	StopForSuccessor(ctx context.Context, job, savepoint string) (jobmanager.JobView, error)
}

type savepointInput struct {
	JobPath
	Body struct {
		Name string `json:"name,omitempty" maxLength:"250" doc:"Savepoint name: up to 250 letters, digits, '.', '_' and '-', starting with a letter or digit. Defaults to the job name and a timestamp."`
	}
}

type stopInput struct {
	JobPath
	Savepoint     bool   `query:"savepoint" doc:"Create a savepoint from the final checkpoint."`
	SavepointName string `query:"savepointName" maxLength:"250" doc:"Savepoint name. Defaults to the job name and a timestamp."`
	HoldRequests  bool   `query:"holdRequests" doc:"Create a savepoint, and hold invocations for up to 20 s for the job that will be restored from it."`
}

// SavepointPath names a savepoint by its path. It is exported because huma looks past embedded types that are not.
type SavepointPath struct {
	Savepoint string `path:"savepoint" maxLength:"250" example:"ad-billing-20261122T091500Z" doc:"Savepoint name. Use NAME@NAMESPACE if the caller can see it in several namespaces."`
}

// registerSavepoints adds what makes savepoints and looks at them.
func (a *API) registerSavepoints(api huma.API, c savepointStore) {
	huma.Register(api, verbOperation("stop", "Take a final checkpoint, publish its output and stop the job"),
		func(ctx context.Context, in *stopInput) (*body[jobmanager.JobView], error) {
			return bounded(ctx, func(ctx context.Context) (jobmanager.JobView, error) {
				if holder, ok := c.(successorStopper); ok && in.HoldRequests {
					return newSavepoint(ctx, a.names, in.Job, in.SavepointName, holder.StopForSuccessor)
				}
				if in.HoldRequests || in.Savepoint || in.SavepointName != "" {
					return newSavepoint(ctx, a.names, in.Job, in.SavepointName, c.StopWithSavepoint)
				}
				return c.Stop(ctx, in.Job)
			})
		})
	create := verbOperation("savepoint", "Create a savepoint of a running or stopped job")
	create.Description = "Returns after all files are written and the checkpoint's output is published. A running job keeps running."
	create.Errors = append(create.Errors, http.StatusUnprocessableEntity)
	huma.Register(api, create, func(ctx context.Context, in *savepointInput) (*body[jobmanager.SavepointView], error) {
		return bounded(ctx, func(ctx context.Context) (jobmanager.SavepointView, error) {
			return newSavepoint(ctx, a.names, in.Job, in.Body.Name, c.CreateSavepoint)
		})
	})
	huma.Register(api, huma.Operation{
		OperationID: "list-savepoints",
		Extensions:  needs(access.Viewer, inAnyNamespace),
		Method:      http.MethodGet,
		Path:        "/v1/savepoints",
		Summary:     "List savepoints",
		Tags:        []string{"savepoints"},
	}, func(ctx context.Context, _ *struct{}) (*body[[]jobmanager.SavepointView], error) {
		return bounded(ctx, visible(c.Savepoints, func(v *jobmanager.SavepointView) string { return a.guard.ownerOf(ctx, v) }))
	})
	type limited = func(context.Context, func(context.Context) (jobmanager.SavepointView, error)) (*body[jobmanager.SavepointView], error)
	one := func(id, method, path, summary string, limit limited, call func(context.Context, string) (jobmanager.SavepointView, error)) {
		huma.Register(api, huma.Operation{
			OperationID: id, Method: method, Path: "/v1/savepoints/{savepoint}" + path, Summary: summary, Tags: []string{"savepoints"},
			Errors: []int{http.StatusNotFound, http.StatusConflict},
		}, func(ctx context.Context, in *SavepointPath) (*body[jobmanager.SavepointView], error) {
			return limit(ctx, func(ctx context.Context) (jobmanager.SavepointView, error) { return call(ctx, in.Savepoint) })
		})
	}
	one("get-savepoint", http.MethodGet, "", "Describe a savepoint", bounded, c.Savepoint)
	one("verify-savepoint", http.MethodPost, ":verify", "Verify the checksums of a savepoint", unbounded, c.VerifySavepoint)
	huma.Register(api, huma.Operation{
		OperationID:   "delete-savepoint",
		Method:        http.MethodDelete,
		Path:          "/v1/savepoints/{savepoint}",
		Summary:       "Delete a savepoint",
		Tags:          []string{"savepoints"},
		DefaultStatus: http.StatusNoContent,
		Errors:        []int{http.StatusNotFound, http.StatusConflict},
	}, func(ctx context.Context, in *SavepointPath) (*struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return nil, answer(c.DeleteSavepoint(ctx, in.Savepoint))
	})
}
