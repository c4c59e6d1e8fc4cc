package deploy

import (
	"bytes"
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// maxSignalBytes limits the body of a signal, as the data plane limits that of a request.
const maxSignalBytes = 1 << 20

// workflowOperator is an optional extension of Controller.
type workflowOperator interface {
	Workflows() *jobmanager.Workflows
}

// WorkflowQuery names a workflow of a job. It is exported because huma ignores unexported embedded
// types.
type WorkflowQuery struct {
	JobPath
	Workflow string `query:"workflow" required:"true" maxLength:"1024" example:"shop/checkout" doc:"Workflow type, as namespace/name."`
	workflow functions.TypeName
}

// Resolve parses the workflow type.
func (q *WorkflowQuery) Resolve(huma.Context) []error { return parseWorkflow(q.Workflow, &q.workflow) }

func parseWorkflow(text string, into *functions.TypeName) []error {
	var err error
	if *into, err = functions.ParseTypeName(text); err != nil && text != "" {
		return []error{&huma.ErrorDetail{Location: "query.workflow", Message: err.Error()}}
	}
	return nil
}

// RunQuery names a run of a workflow.
type RunQuery struct {
	WorkflowQuery
	Key string `query:"key" required:"true" doc:"The run's key, percent-encoded. Any bytes are allowed."`
}

func (q *RunQuery) id() jobmanager.RunID {
	return jobmanager.RunID{Job: q.Job, Workflow: q.workflow, Key: q.Key}
}

type listRunsInput struct {
	JobPath
	Workflow string   `query:"workflow" maxLength:"1024" doc:"Only runs of this workflow."`
	Status   []string `query:"status" doc:"Only runs with one of these statuses, separated by commas. The value unfinished stands for pending, running and paused."`
	Prefix   string   `query:"prefix" doc:"Only runs whose key starts with these bytes."`
	Version  int      `query:"version" minimum:"0" doc:"Only runs of this workflow version."`
	Module   string   `query:"module" maxLength:"100" doc:"Only runs on the module whose digest starts with this."`
	Limit    int      `query:"limit" default:"100" minimum:"1" maximum:"10000"`
	Cursor   string   `query:"cursor" doc:"Cursor from the previous page."`
	At       string   `query:"at" maxLength:"250" doc:"Checkpoint or restore point number, time or savepoint name. The default is the latest checkpoint."`
	workflow functions.TypeName
}

// Resolve parses the workflow type.
func (in *listRunsInput) Resolve(huma.Context) []error {
	return parseWorkflow(in.Workflow, &in.workflow)
}

type describeRunInput struct {
	RunQuery
	At string `query:"at" maxLength:"250" doc:"Checkpoint or restore point number, time or savepoint name. The default is the latest checkpoint."`
}

type signalInput struct {
	RunQuery
	Name        string `query:"name" required:"true" maxLength:"255" doc:"Name of the signal or handler."`
	Idempotency string `header:"Idempotency-Key" maxLength:"255" doc:"A repeated request with the same key has no second effect."`
	RawBody     []byte
}

func (in *signalInput) message() jobmanager.Signal {
	return jobmanager.Signal{Name: in.Name, Value: bytes.Clone(in.RawBody), Idempotency: in.Idempotency}
}

type acceptFieldsInput struct {
	WorkflowQuery
	Body jobmanager.Acceptance
}

type cancelRunInput struct {
	RunQuery
	Reason    string `query:"reason" maxLength:"1024" doc:"Reason to record in the run."`
	Interrupt bool   `query:"interrupt" doc:"Also stop waiting for function and service calls in flight."`
	Force     bool   `query:"force" doc:"End the run without running its code, and therefore without compensation."`
}

func registerWorkflows(api huma.API, c workflowOperator) {
	type detail = jobmanager.WorkflowRunDetail
	workflowRoute(api, c, "list-workflow-runs", http.MethodGet, "", "List workflow runs, the most recently started first",
		func(ctx context.Context, w *jobmanager.Workflows, in *listRunsInput) (jobmanager.WorkflowRuns, error) {
			return w.List(ctx, in.Job, jobmanager.RunFilter{
				Workflow: in.workflow, Statuses: in.Status, Prefix: in.Prefix, Version: in.Version, Module: in.Module, Limit: in.Limit, Cursor: in.Cursor, At: in.At,
			})
		})
	workflowRoute(api, c, "get-workflow-run", http.MethodGet, "/run", "Describe a workflow run and its steps",
		func(ctx context.Context, w *jobmanager.Workflows, in *describeRunInput) (detail, error) {
			run, err := w.Describe(ctx, in.id(), in.At)
			if !callerOf(ctx).Can(access.Deployer, run.Namespace) {
				run.HideRequestBodies()
			}
			return run, err
		})
	workflowRoute(api, c, "signal-workflow-run", http.MethodPost, "/run/signal", "Send a signal to a workflow run",
		func(ctx context.Context, w *jobmanager.Workflows, in *signalInput) (detail, error) {
			return w.Signal(ctx, in.id(), in.message())
		})
	workflowRoute(api, c, "query-workflow-run", http.MethodPost, "/run/query", "Call a query handler of a workflow run", ask(functions.WorkflowQuery))
	workflowRoute(api, c, "update-workflow-run", http.MethodPost, "/run/update", "Call an update handler of a workflow run", ask(functions.WorkflowUpdate))
	for _, kind := range []string{"signal", "query", "update"} {
		api.OpenAPI().Paths["/v1/jobs/{job}/workflows/run/"+kind].Post.RequestBody.Required = false
	}
	workflowRoute(api, c, "cancel-workflow-run", http.MethodPost, "/run/cancel", "Cancel a workflow run",
		func(ctx context.Context, w *jobmanager.Workflows, in *cancelRunInput) (detail, error) {
			return w.Cancel(ctx, in.id(), jobmanager.Cancellation{Reason: in.Reason, Interrupt: in.Interrupt, Force: in.Force})
		})
	workflowRoute(api, c, "resume-workflow-run", http.MethodPost, "/run/resume", "Resume a paused workflow run",
		func(ctx context.Context, w *jobmanager.Workflows, in *RunQuery) (detail, error) {
			return w.Resume(ctx, in.id())
		})
	workflowRoute(api, c, "resume-workflow-runs", http.MethodPost, "/resume", "Resume all paused runs of a workflow",
		func(ctx context.Context, w *jobmanager.Workflows, in *WorkflowQuery) (jobmanager.ResumedRuns, error) {
			return w.ResumeAll(ctx, in.Job, in.workflow)
		})
	workflowRoute(api, c, "accept-workflow-fields", http.MethodPost, "/accept", "Declare that fields which runs ignore and default are unrelated",
		func(ctx context.Context, w *jobmanager.Workflows, in *acceptFieldsInput) (jobmanager.AcceptedFields, error) {
			return w.Accept(ctx, in.Job, in.workflow, in.Body)
		})
	registerRepairs(api, c)
}

func ask(prefix string) func(context.Context, *jobmanager.Workflows, *signalInput) (jobmanager.WorkflowValue, error) {
	return func(ctx context.Context, w *jobmanager.Workflows, in *signalInput) (jobmanager.WorkflowValue, error) {
		return w.Ask(ctx, in.id(), prefix, in.message())
	}
}

func workflowRoute[I, V any](api huma.API, c workflowOperator, id, method, path, summary string, call func(context.Context, *jobmanager.Workflows, *I) (V, error)) {
	huma.Register(api, huma.Operation{
		OperationID: id, Method: method, Path: "/v1/jobs/{job}/workflows" + path, Summary: summary, Tags: []string{"workflows"},
		MaxBodyBytes: maxSignalBytes, BodyReadTimeout: bodyTimeout,
		Errors: []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusServiceUnavailable, http.StatusGatewayTimeout},
	}, func(ctx context.Context, in *I) (*body[V], error) {
		if c == nil {
			return nil, unsupported("does not run workflows")
		}
		return within(ctx, replayTimeout, func(ctx context.Context) (V, error) { return call(ctx, c.Workflows(), in) })
	})
}
