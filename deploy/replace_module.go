package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/ociref"
	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/internal/shared/modulename"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// replaceAttempts limits how often a replacement is planned if changes outside the queue, such as the
// autoscaler's, keep coming first.
const replaceAttempts = 5

type replaceInput struct {
	DeployQuery
	Module    string `path:"module" maxLength:"4096" example:"billing" doc:"The module's file name without .wasm, or its whole file field, percent-encoded."`
	Digest    string `query:"digest" maxLength:"71" doc:"An uploaded module to use instead of the request body."`
	Reference string `query:"reference" maxLength:"768" doc:"An oci:// reference to pull instead. The module keeps its registry settings if the host is the same."`
	upload    uploadInput
}

// Resolve gets the body as a stream.
func (in *replaceInput) Resolve(ctx huma.Context) []error { return in.upload.Resolve(ctx) }

func (a jobRoutes) registerReplaceModule(api huma.API) {
	huma.Register(api, huma.Operation{
		OperationID: "replace-module", Method: http.MethodPut, Path: "/v1/jobs/{job}/modules/{module}", Tags: []string{"jobs"},
		Summary:     "Deploy new code for one module",
		Description: "Deploys the job's current definition with the code of one module replaced. Concurrent requests are applied one after another.",
		RequestBody: &huma.RequestBody{Content: api.OpenAPI().Paths["/v1/modules"].Post.RequestBody.Content},
		Errors:      append([]int{http.StatusBadRequest, http.StatusNotFound}, deployErrors...),
	}, func(ctx context.Context, in *replaceInput) (*body[jobmanager.DeployedView], error) {
		return unbounded(ctx, func(ctx context.Context) (view jobmanager.DeployedView, err error) {
			if in.Reference != "" && !ociref.Is(in.Reference) {
				return view, newProblem(http.StatusUnprocessableEntity, "job-invalid", "refused", "reference must start with "+ociref.Scheme)
			}
			if in.Digest == "" && in.Reference == "" {
				uploaded, err := a.guard.upload(ctx, in.upload.body)
				if err != nil {
					return view, err
				}
				in.Digest = uploaded.Digest
			}
			return a.deployOnce(ctx, in.Job, in.DryRun, []byte(in.Digest), func(ctx context.Context, c *conditional.Request) (jobmanager.DeployedView, error) {
				return a.replace(ctx, in, *c, replaceAttempts)
			})
		})
	})
}

// apply gives a module its new code. An upload must not keep the reference of the code that it
// replaces, and credentials must not go to another registry.
func (in *replaceInput) apply(m *functions.Module) {
	before, _ := ociref.Parse(m.File) // the host of a file is empty
	after, _ := ociref.Parse(in.Reference)
	if before.Host != after.Host {
		m.Registry = nil
	}
	m.File, m.Digest = ociref.FileName(m.File), in.Digest
	if in.Reference != "" {
		m.File, m.Build = in.Reference, ""
	}
}

// replace deploys the current definition with another module, on condition that it is still current.
func (a jobRoutes) replace(request context.Context, in *replaceInput, conditions conditional.Request, attempts int) (none jobmanager.DeployedView, _ error) {
	ctx, cancel := context.WithTimeout(request, prepareTimeout)
	defer cancel()
	stored, etag, err := a.current(ctx, in.Job)
	if err == nil {
		err = conditions.Check(etag)
	}
	if err != nil {
		return none, err
	}
	job := definitionOf(stored)
	at, err := modulename.Find(job.Modules, in.Module)
	if err != nil {
		return none, newProblem(http.StatusNotFound, "unknown-module", "cannot select the module", fmt.Sprintf("job %s: %v", in.Job, err))
	}
	in.apply(&job.Modules[at])
	if err := a.admit(ctx, in.Job, job, ""); err != nil {
		return none, err
	}
	unchanged := conditions
	job.Name, unchanged.IfMatch = stored.Name, []string{etag}
	view, err := a.deploy(request, job, &deployInput{DeployQuery: in.DeployQuery}, &unchanged)
	if hasStatus(err, http.StatusPreconditionFailed) && attempts > 1 {
		return a.replace(request, in, conditions, attempts-1)
	}
	return view, err
}
