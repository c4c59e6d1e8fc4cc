package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// registerTaskManagers adds what shows where tasks may run.
func registerTaskManagers(api huma.API, list func(context.Context) ([]jobmanager.TaskManagerView, error)) {
	huma.Register(api, huma.Operation{
		OperationID: "list-taskmanagers",
		Extensions:  needs(access.Viewer, inCluster),
		Method:      http.MethodGet,
		Path:        "/v1/taskmanagers",
		Summary:     "List TaskManagers, with their slots, cores, memory, labels and jobs",
		Tags:        []string{"taskmanagers"},
		Errors:      []int{http.StatusServiceUnavailable},
	}, func(ctx context.Context, _ *struct{}) (*body[[]jobmanager.TaskManagerView], error) {
		return bounded(ctx, listed(list))
	})
}
