package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// maxErasureBytes limits the list of keys in one request.
const maxErasureBytes = 16 << 20

type keyEraser interface {
	Erase(ctx context.Context, job string, request jobmanager.Erasure) (jobmanager.ErasedKeys, error)
}

type erasureLister interface {
	Erasures(ctx context.Context, job string) (jobmanager.ErasureList, error)
}

// EraseRequest selects the keys to erase. They are in the body, so that no log or audit entry has them.
type EraseRequest struct {
	Function     string   `json:"function,omitempty" doc:"Function type, as namespace/name."`
	AllFunctions bool     `json:"allFunctions,omitempty" doc:"Instead of function: all of the job's functions, including removed ones."`
	Keys         []string `json:"keys,omitempty"`
	KeyBytes     [][]byte `json:"keyBytes,omitempty" doc:"Further keys, in base64."`
	Purge        bool     `json:"purge,omitempty" doc:"Also remove the bytes from restore points and backends, and delete all older checkpoints."`

	List *jobmanager.ErasureList `json:"list,omitempty" doc:"Instead of functions and keys: an exported list. Its erasures that the job lacks are repeated."`
}

type eraseInput struct {
	JobPath
	Asker
	DryRun bool `query:"dryRun" doc:"Report what would be removed, and change nothing."`
	Body   EraseRequest
}

func (in *eraseInput) erasure() (r jobmanager.Erasure, err error) {
	r = jobmanager.Erasure{Keys: in.Body.Keys, List: in.Body.List, Purge: in.Body.Purge, DryRun: in.DryRun, By: in.by()}
	for _, key := range in.Body.KeyBytes {
		r.Keys = append(r.Keys, string(key))
	}
	if r.List != nil {
		if len(r.Keys) > 0 || in.Body.AllFunctions || in.Body.Function != "" {
			return r, newProblem(http.StatusBadRequest, "bad-key", "invalid keys", "set either list, or keys and their function; nothing was erased")
		}
		return r, nil
	}
	if in.Body.AllFunctions == (in.Body.Function != "") {
		return r, newProblem(http.StatusUnprocessableEntity, "function-type", "invalid function type", "set either function or allFunctions")
	}
	if !in.Body.AllFunctions {
		if r.Function, err = functions.ParseTypeName(in.Body.Function); err != nil {
			return r, newProblem(http.StatusUnprocessableEntity, "function-type", "invalid function type", err.Error())
		}
	}
	return r, nil
}

func registerErasures(api huma.API, c keyEraser, lister erasureLister) {
	huma.Register(api, huma.Operation{
		OperationID: "list-erasures", Method: http.MethodGet, Path: "/v1/jobs/{job}/erasures", Summary: "Export the hashes of the erased keys",
		Tags: []string{"state"}, Errors: []int{http.StatusNotFound, http.StatusConflict, http.StatusServiceUnavailable},
		Extensions: needs(access.Deployer, inJob), // a hash confirms a guessed key
	}, func(ctx context.Context, in *JobPath) (*body[jobmanager.ErasureList], error) {
		if lister == nil {
			return nil, unsupported("cannot list erasures")
		}
		return unbounded(ctx, func(ctx context.Context) (jobmanager.ErasureList, error) { return lister.Erasures(ctx, in.Job) })
	})
	huma.Register(api, huma.Operation{
		OperationID: "erase-keys", Method: http.MethodPost, Path: "/v1/jobs/{job}/erasures", Summary: "Erase everything that keys own",
		Tags: []string{"state"}, MaxBodyBytes: maxErasureBytes, BodyReadTimeout: bodyTimeout,
		Errors: []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge,
			http.StatusUnprocessableEntity, http.StatusServiceUnavailable, http.StatusGatewayTimeout},
	}, func(ctx context.Context, in *eraseInput) (*body[jobmanager.ErasedKeys], error) {
		if c == nil {
			return nil, unsupported("cannot erase keys")
		}
		return unbounded(ctx, func(ctx context.Context) (jobmanager.ErasedKeys, error) {
			request, err := in.erasure()
			if err != nil {
				return jobmanager.ErasedKeys{}, err
			}
			if !in.DryRun {
				callerOf(ctx).audit.Detail = request.String()
			}
			return c.Erase(ctx, in.Job, request)
		})
	})
}
