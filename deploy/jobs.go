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
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobStore holds jobs and their versions.
type jobStore interface {
	Deploy(ctx context.Context, job *functions.Job, options jobmanager.DeployOptions) (jobmanager.DeployedView, error)
	Jobs(ctx context.Context) ([]jobmanager.JobView, error)
	Job(ctx context.Context, job string) (jobmanager.JobView, error)
	Versions(ctx context.Context, job string) ([]jobmanager.VersionView, error)
	Delete(ctx context.Context, job string) error
}

const jsonType = "application/json"

var (
	yamlTypes    = []string{"application/yaml", "application/x-yaml", "text/yaml"}
	deployErrors = []int{
		http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity,
		http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}
)

// jobRoutes deploys, lists and deletes jobs.
type jobRoutes struct {
	*API
	controller jobStore
}

// DeployQuery has the options of every deployment. It is exported because huma ignores unexported
// embedded types.
type DeployQuery struct {
	SwitchQuery
	DryRun   bool   `query:"dryRun" doc:"Validate the request without changing anything."`
	CheckAll bool   `query:"checkAll" doc:"Check every stored value and timer of a large job for losses, instead of a sample. This can take minutes."`
	Commit   string `query:"commit" pattern:"^[0-9a-f]{40}([0-9a-f]{24})?$" doc:"Full ID of the Git commit to show with the version. It does not make an unchanged job a new version."`
	Dirty    bool   `query:"dirty" doc:"The source had changes that are not in commit."`
}

// deployInput is PUT /v1/jobs/{job}: a job as JSON, or the text of a module.yaml.
type deployInput struct {
	DeployQuery
	offsetplan.Move
	ContentType string `header:"Content-Type"`
	Savepoint   string `query:"savepoint" maxLength:"250" doc:"Name of the savepoint from which to start a new job. It is looked up in the job's namespace first."`
	Owner       string `query:"owner" maxLength:"512" doc:"Becomes the job's owner, atomically with the deployment. It requires an Idempotency-Key."`
	Revision    string `query:"revision" maxLength:"128" doc:"The owner's name for the content of this deployment."`
	Stops       int    `query:"stops" doc:"With owner, it must equal the job's stops, so that the deployment cannot undo a later pause."`

	RawBody []byte
}

func (a jobRoutes) register(api huma.API) {
	huma.Register(api, huma.Operation{
		OperationID:      "deploy-job",
		Extensions:       needs(access.Deployer, inAnyNamespace),
		Method:           http.MethodPut,
		Path:             "/v1/jobs/{job}",
		Summary:          "Deploy a version",
		Description:      "Creates the job's next version. Upload its modules first and refer to them by digest, or name them in a registry with oci://. If the version cannot run, the deployment is rejected and nothing changes.",
		Tags:             []string{"jobs"},
		MaxBodyBytes:     maxJobBytes,
		SkipValidateBody: true, // decodeJob is stricter, and says more
		BodyReadTimeout:  bodyTimeout,
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/json": {Schema: api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[functions.Job](), true, "Job")},
			"application/yaml": {Schema: &huma.Schema{Type: huma.TypeString, Description: "A module.yaml in which each module has a digest or an oci:// reference."}},
		}},
		Errors: deployErrors,
	}, func(ctx context.Context, in *deployInput) (*body[jobmanager.DeployedView], error) {
		return unbounded(ctx, func(ctx context.Context) (jobmanager.DeployedView, error) { return a.deployDocument(ctx, in) })
	})
	a.registerReplaceModule(api)
	a.registerDefinition(api)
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
		if m, ok := a.controller.(*jobmanager.Manager); ok {
			c := callerOf(ctx).conditions
			c.Job = in.Job
			return nil, answer(m.DeleteIf(ctx, &c))
		}
		// Another controller may override Delete. readConditions has checked the preconditions.
		return nil, answer(a.controller.Delete(ctx, in.Job))
	})
}

// deployDocument deploys a whole job.
func (a jobRoutes) deployDocument(request context.Context, in *deployInput) (none jobmanager.DeployedView, _ error) {
	ctx, cancel := context.WithTimeout(request, prepareTimeout)
	defer cancel()
	if err := callerOf(ctx).deploysAs(in.Owner, in.Revision, in.Stops); err != nil {
		return none, err
	}
	job, err := decodeJob(in.ContentType, in.RawBody, in.Job)
	if err == nil && in.Savepoint != "" {
		in.Savepoint, err = viewOf(ctx, &a.names.savepoints).Resolve(ctx, in.Savepoint, job.Namespace)
	}
	if err == nil {
		err = a.admit(ctx, in.Job, job, in.Savepoint)
	}
	if err != nil {
		return none, err
	}
	release, err := a.names.assignID(ctx, job, in.Savepoint)
	if err != nil {
		return none, err
	}
	defer release()
	if strings.Contains(in.ContentType, "yaml") {
		job = a.asStored(ctx, job, in.RawBody)
	}
	if c := callerOf(ctx).conditions; c.IfMatch == nil && c.IfNoneMatch == nil && c.Key == "" {
		return a.deploy(request, job, in, nil)
	}
	return a.deployOnce(request, job.Name, in.DryRun, in.RawBody, func(ctx context.Context, c *jobmanager.Conditions) (jobmanager.DeployedView, error) {
		return a.deploy(ctx, job, in, c)
	})
}

// admit checks that the caller may deploy a job, and completes it. It may need prepareTimeout.
func (a *API) admit(ctx context.Context, name string, job *functions.Job, savepoint string) error {
	if err := a.guard.authorizeDeployment(ctx, job, savepoint); err != nil {
		return err
	}
	return a.complete(turns.For(ctx, job.Namespace), name, job)
}

// deploy deploys an admitted job, whose name is its ID.
func (a jobRoutes) deploy(request context.Context, job *functions.Job, in *deployInput, conditions *jobmanager.Conditions) (none jobmanager.DeployedView, _ error) {
	ctx, cancel := context.WithTimeout(request, callTimeout)
	defer cancel()
	for i := range job.Modules {
		if m := &job.Modules[i]; !m.Remote() {
			a.cfg.Modules.hold(turns.For(ctx, job.Namespace), m.Digest)
		}
	}
	notes, err := a.names.checkNamesakes(ctx, job, in.Savepoint)
	if err != nil {
		return none, err
	}
	warnings, err := a.names.checkDuplicate(ctx, job, in.Savepoint != "")
	if err != nil {
		return none, err
	}
	if len(jobmanager.WorkflowTypes(job)) > 0 || in.CheckAll {
		ctx, cancel = context.WithTimeout(request, replayTimeout)
		defer cancel()
	}
	conditions = new(*cmp.Or(conditions, &callerOf(ctx).conditions))
	conditions.Commit, conditions.Dirty = in.Commit, in.Dirty && in.Commit != ""
	view, err := a.controller.Deploy(ctx, job, jobmanager.DeployOptions{
		DryRun: in.DryRun, Savepoint: in.Savepoint, AllowNonRestoredState: in.AllowNonRestoredState, AcceptLoss: in.AcceptLoss,
		AllowIncompatibleWorkflows: in.AllowIncompatibleWorkflows, CheckAll: in.CheckAll, Conditions: conditions, Move: in.Move,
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

// decodeJob reads the body of a deployment. ref names the job in the request's path.
func decodeJob(contentType string, source []byte, ref string) (*functions.Job, error) {
	kind, _, err := mime.ParseMediaType(contentType)
	if err != nil && contentType != "" {
		return nil, newProblem(http.StatusUnsupportedMediaType, "content-type", "unsupported content type", err.Error())
	}
	switch {
	case slices.Contains(yamlTypes, kind):
		return parseDocument(source, qualified.Name(ref))
	case kind == jsonType || kind == "":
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
	if err := checkAuthorization(job); err != nil {
		return err
	}
	if err := a.pullModules(ctx, job); err != nil {
		return err
	}
	for i := range job.Modules {
		m := &job.Modules[i]
		if m.Remote() {
			if slices.ContainsFunc(m.Endpoints, func(e functions.Endpoint) bool { return e.Describe != "" }) {
				return newProblem(http.StatusUnprocessableEntity, "job-invalid", "refused",
					"an endpoint of "+m.File+" has describe, which a server does not run; use weir deploy or weir resource, or replace it with types, set to the command's output")
			}
			m.DescribeRemote()
			continue
		}
		if m.Digest == "" && validDigest(m.File) {
			m.Digest = m.File // the only form before the field digest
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
