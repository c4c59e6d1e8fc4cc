package deploy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobStore holds jobs and their versions.
type jobStore interface {
	Deploy(ctx context.Context, job *functions.Job, options jobmanager.DeployOptions) (jobmanager.DeployedView, error)
	Jobs(ctx context.Context) ([]jobmanager.JobView, error)
	Job(ctx context.Context, job string) (jobmanager.JobView, error)
	Delete(ctx context.Context, job string) error
}

// jobRoutes deploys, lists and deletes jobs.
type jobRoutes struct {
	*API
	controller jobStore
}

// deployInput is PUT /v1/jobs/{job}: a job as JSON, or the text of a module.yaml.
type deployInput struct {
	SwitchQuery
	ContentType string `header:"Content-Type"`
	DryRun      bool   `query:"dryRun" doc:"Validate the request without changing anything."`
	Savepoint   string `query:"savepoint" maxLength:"250" doc:"Name of the savepoint from which to start a new job. It is looked up in the job's namespace first."`
	AllowLost   bool   `query:"allowNonRestoredState" doc:"Start even if the savepoint contains functions or ingresses that the job lacks."`
	RawBody     []byte
}

func (a jobRoutes) register(api huma.API) {
	huma.Register(api, huma.Operation{
		OperationID:      "deploy-job",
		Extensions:       needs(access.Deployer, inAnyNamespace),
		Method:           http.MethodPut,
		Path:             "/v1/jobs/{job}",
		Summary:          "Deploy a version",
		Description:      "Creates the job's next version. Upload its modules first and refer to them by digest. If the version cannot run, the deployment is rejected and nothing changes.",
		Tags:             []string{"jobs"},
		MaxBodyBytes:     maxJobBytes,
		SkipValidateBody: true, // decodeJob is stricter, and says more
		BodyReadTimeout:  bodyTimeout,
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/json": {Schema: api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[functions.Job](), true, "Job")},
			"application/yaml": {Schema: &huma.Schema{Type: huma.TypeString, Description: "A module.yaml in which each module's file field is its digest."}},
		}},
		Errors: []int{
			http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
			http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
		},
	}, func(ctx context.Context, in *deployInput) (*body[jobmanager.DeployedView], error) {
		return unbounded(ctx, func(ctx context.Context) (jobmanager.DeployedView, error) { return a.deploy(ctx, in) })
	})
	huma.Register(api, huma.Operation{
		OperationID: "list-jobs",
		Extensions:  needs(access.Viewer, inAnyNamespace),
		Method:      http.MethodGet,
		Path:        "/v1/jobs",
		Summary:     "List jobs",
		Tags:        []string{"jobs"},
	}, func(ctx context.Context, _ *struct{}) (*body[[]jobmanager.JobView], error) {
		return bounded(ctx, visible(a.controller.Jobs, func(v *jobmanager.JobView) string { return v.Namespace }))
	})
	register(api, "get-job", "/v1/jobs/{job}", "Describe a job", a.controller.Job)
	huma.Register(api, huma.Operation{
		OperationID:   "delete-job",
		Method:        http.MethodDelete,
		Path:          "/v1/jobs/{job}",
		Summary:       "Delete a job that is not running",
		Description:   "Deletes the job's versions and checkpoints. Stop or cancel a running job first.",
		Tags:          []string{"jobs"},
		DefaultStatus: http.StatusNoContent,
		Errors:        []int{http.StatusNotFound, http.StatusConflict},
	}, func(ctx context.Context, in *JobPath) (*struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return nil, answer(a.controller.Delete(ctx, in.Job))
	})
}

func (a jobRoutes) deploy(request context.Context, in *deployInput) (none jobmanager.DeployedView, _ error) {
	ctx, cancel := context.WithTimeout(request, callTimeout)
	defer cancel()
	job, err := decodeJob(in.ContentType, in.RawBody)
	if err == nil && in.Savepoint != "" {
		in.Savepoint, err = viewOf(ctx, &a.names.savepoints).Resolve(ctx, in.Savepoint, job.Namespace)
	}
	if err == nil {
		err = a.guard.authorizeDeployment(ctx, job, in.Savepoint)
	}
	if err == nil {
		err = a.complete(turns.For(ctx, job.Namespace), in.Job, job)
	}
	if err != nil {
		return none, err
	}
	release, err := a.names.assignID(ctx, job, in.Savepoint)
	if err != nil {
		return none, err
	}
	defer release()
	notes, err := a.names.checkNamesakes(ctx, job, in.Savepoint)
	if err != nil {
		return none, err
	}
	warnings, err := a.names.checkDuplicate(ctx, job, in.Savepoint != "")
	if err != nil {
		return none, err
	}
	if len(jobmanager.WorkflowTypes(job)) > 0 {
		ctx, cancel = context.WithTimeout(request, replayTimeout)
		defer cancel()
	}
	view, err := a.controller.Deploy(ctx, job, jobmanager.DeployOptions{
		DryRun: in.DryRun, Savepoint: in.Savepoint, AllowNonRestoredState: in.AllowLost,
		AllowIncompatibleWorkflows: in.AllowIncompatibleWorkflows,
	})
	if view.Version == 1 {
		view.Checked, view.Warnings = slices.Concat(view.Checked, notes), slices.Concat(view.Warnings, warnings)
	}
	if err == nil && !in.DryRun {
		a.guard.recordDeployment(ctx, job, view.Version)
	}
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return view, err
	}
	view.Warnings = slices.Concat(view.Warnings, a.providerWarnings(request, job))
	return view, nil
}

func (a jobRoutes) providerWarnings(ctx context.Context, job *functions.Job) []string {
	config := access.EndUserConfig{Log: a.cfg.Log}
	if a.cfg.Access != nil {
		config.Admission = a.cfg.Access.Admission
	}
	return config.ProviderWarnings(ctx, job)
}

// decodeJob reads the body of a deployment.
func decodeJob(contentType string, source []byte) (*functions.Job, error) {
	kind, _, err := mime.ParseMediaType(contentType)
	if err != nil && contentType != "" {
		return nil, newProblem(http.StatusUnsupportedMediaType, "content-type", "unsupported content type", err.Error())
	}
	switch kind {
	case "application/yaml", "application/x-yaml", "text/yaml":
		return parseDocument(source)
	case "application/json", "":
		decoder := json.NewDecoder(bytes.NewReader(source))
		decoder.DisallowUnknownFields()
		job := new(functions.Job)
		if err := decoder.Decode(job); err != nil {
			return nil, newProblem(http.StatusUnprocessableEntity, "job-malformed", "the job is not valid JSON",
				fmt.Sprintf("%v, near byte %d", err, decoder.InputOffset()))
		}
		return job, nil
	}
	return nil, newProblem(http.StatusUnsupportedMediaType, "content-type", "unsupported content type",
		kind+" is not application/json or application/yaml")
}

// complete fills in what the modules say of themselves, and checks what the document alone can show.
func (a *API) complete(ctx context.Context, name string, job *functions.Job) error {
	if err := checkJobName(ctx, name, job); err != nil {
		return err
	}
	if len(job.Modules) == 0 {
		return newProblem(http.StatusUnprocessableEntity, "job-empty", "the job has no module",
			"add a document of kind weir.v1/module")
	}
	for i := range job.Modules {
		m := &job.Modules[i]
		if m.Remote() {
			m.DescribeRemote()
			continue
		}
		if m.Digest == "" && validDigest(m.File) {
			m.Digest = m.File // module.yaml has no other place for it
		}
		if m.Digest == "" {
			return newProblem(http.StatusUnprocessableEntity, "module-digest", "a module has no digest",
				fmt.Sprintf("upload %s with POST /v1/modules and set its digest", m.File))
		}
		description, err := a.guard.describeOwn(ctx, m.Digest)
		if errors.Is(err, ErrNoModule) || errors.Is(err, checkpoint.ErrDamaged) {
			return newProblem(http.StatusUnprocessableEntity, "no-such-module", "a module is not uploaded",
				fmt.Sprintf("%s (%s) is missing or corrupt; upload it with POST /v1/modules", m.Digest, m.File))
		}
		if err != nil {
			return err
		}
		m.Description = description
	}
	return validate(job)
}

// register adds a GET on one job.
func register[V any](api huma.API, id, path, summary string, call func(context.Context, string) (V, error)) {
	huma.Register(api, huma.Operation{
		OperationID: id,
		Method:      http.MethodGet,
		Path:        path,
		Summary:     summary,
		Tags:        []string{"jobs"},
		Errors:      []int{http.StatusNotFound},
	}, func(ctx context.Context, in *JobPath) (*body[V], error) {
		return bounded(ctx, func(ctx context.Context) (V, error) { return call(ctx, in.Job) })
	})
}

// listed makes an empty list of an absent one, so that clients always get an array.
func listed[V any](call func(context.Context) ([]V, error)) func(context.Context) ([]V, error) {
	return func(ctx context.Context) ([]V, error) {
		v, err := call(ctx)
		if v == nil {
			v = []V{}
		}
		return v, err
	}
}
