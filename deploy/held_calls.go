package deploy

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/replayplan"
)

// callDecider is an optional extension of Controller.
type callDecider interface {
	HeldCalls(ctx context.Context, job string, f replayplan.CallFilter, limit int) (replayplan.Calls, error)
	DecideCalls(ctx context.Context, job string, f replayplan.CallFilter, d replayplan.CallDecision, by string) (replayplan.DecidedCalls, error)
}

// callFiler is an optional extension of Controller.
type callFiler interface {
	ExportCalls(ctx context.Context, job string, f replayplan.CallFilter, yield func(replayplan.HeldCall) bool) error
	DecideCallsFrom(ctx context.Context, job string, file io.Reader, o replayplan.FileOptions, by string) (replayplan.FileResult, error)
}

// maxDecisionBytes admits the largest response body in base64.
const maxDecisionBytes = 2 << 20

// CallSelection selects the held calls to decide. It is exported because huma ignores unexported
// embedded types.
type CallSelection struct {
	JobPath
	Asker
	replayplan.CallFilter
	All bool `query:"all" doc:"Select all held calls. Required without any other condition."`
}

func (in *CallSelection) decide(ctx context.Context, c callDecider, d replayplan.CallDecision) (replayplan.DecidedCalls, error) {
	if in.Empty() && !in.All {
		return replayplan.DecidedCalls{}, newProblem(http.StatusUnprocessableEntity, "bad-decision", "invalid decision", "select calls with id or another condition, or pass all=true; nothing was changed")
	}
	done, err := c.DecideCalls(ctx, in.Job, in.CallFilter, d, in.by())
	callerOf(ctx).audit.Detail = fmt.Sprintf("%d decided", done.Decided)
	return done, err
}

// heldCallOperation describes a route for deployers. Even a list needs that role, because it has bodies.
func heldCallOperation(id, method, path, summary string) huma.Operation {
	return huma.Operation{
		OperationID: id + "-held-calls", Method: method, Path: "/v1/jobs/{job}/held-calls" + path, Summary: summary, Tags: []string{"jobs"},
		Errors: []int{http.StatusNotFound, http.StatusConflict}, Extensions: needs(access.Deployer, inJob),
	}
}

func heldCallRoute[In, Out any](api huma.API, c callDecider, id, method, path, summary string, call func(context.Context, *In) (Out, error)) {
	operation := heldCallOperation(id, method, path, summary)
	operation.MaxBodyBytes = maxDecisionBytes
	huma.Register(api, operation, func(ctx context.Context, in *In) (*body[Out], error) {
		if c == nil {
			return nil, unsupported("holds no calls")
		}
		return unbounded(ctx, func(ctx context.Context) (Out, error) { return call(ctx, in) })
	})
}

type decisionFileInput struct {
	JobPath
	Asker
	replayplan.FileOptions
	file uploadStream
}

// Resolve takes the body as a stream.
func (in *decisionFileInput) Resolve(ctx huma.Context) []error {
	in.file = uploadStream{ctx, func(title, detail string) error {
		return newProblem(http.StatusUnprocessableEntity, "bad-decision", title, detail)
	}}
	return in.Asker.Resolve(ctx)
}

func registerCallFiles(api huma.API, c callFiler, lines stateRoutes) {
	text := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}
	export := heldCallOperation("export", http.MethodGet, "/export", "List all held calls as JSON Lines")
	export.Responses = map[string]*huma.Response{"200": {Description: "One held call per line.", Content: map[string]*huma.MediaType{linesType: text}}}
	huma.Register(api, export, func(_ context.Context, in *struct {
		JobPath
		replayplan.CallFilter
	}) (*huma.StreamResponse, error) {
		if c == nil {
			return nil, unsupported("holds no calls")
		}
		return lines.export(func(ctx context.Context, yield func(any) bool) error {
			return c.ExportCalls(ctx, in.Job, in.CallFilter, func(call replayplan.HeldCall) bool { return yield(call.Line()) })
		}), nil
	})
	decide := heldCallOperation("decide", http.MethodPost, "/decide", "Decide held calls from JSON Lines or CSV, each with its own result")
	decide.Description = "If any row is invalid, nothing is decided. After an interruption, send the same file again."
	decide.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{linesType: text, "text/csv": text}}
	huma.Register(api, decide, func(ctx context.Context, in *decisionFileInput) (*body[replayplan.FileResult], error) {
		if c == nil {
			return nil, unsupported("holds no calls")
		}
		return unbounded(ctx, func(ctx context.Context) (replayplan.FileResult, error) {
			done, err := c.DecideCallsFrom(ctx, in.Job, in.file, in.FileOptions, in.by())
			if !in.DryRun {
				callerOf(ctx).audit.Detail = fmt.Sprintf("%d decided", done.Sent+done.Completed+done.Dropped)
			}
			return done, err
		})
	})
}

func registerHeldCalls(api huma.API, c callDecider) {
	heldCallRoute(api, c, "list", http.MethodGet, "", "List the service calls that a restore holds or no longer makes",
		func(ctx context.Context, in *struct {
			JobPath
			replayplan.CallFilter
			Limit int `query:"limit" default:"100" minimum:"1" maximum:"10000" doc:"Maximum length of each list."`
		}) (replayplan.Calls, error) {
			return c.HeldCalls(ctx, in.Job, in.CallFilter, in.Limit)
		})
	heldCallRoute(api, c, replayplan.Send, http.MethodPost, "/send", "Send held calls",
		func(ctx context.Context, in *CallSelection) (replayplan.DecidedCalls, error) {
			return in.decide(ctx, c, replayplan.CallDecision{Action: replayplan.Send})
		})
	heldCallRoute(api, c, replayplan.Complete, http.MethodPost, "/complete", "Give held calls a result without sending them",
		func(ctx context.Context, in *struct {
			CallSelection
			Body replayplan.CallResponse
		}) (replayplan.DecidedCalls, error) {
			return in.decide(ctx, c, replayplan.CallDecision{Action: replayplan.Complete, CallResponse: in.Body})
		})
	heldCallRoute(api, c, replayplan.Drop, http.MethodPost, "/drop", "End held calls with an unknown outcome",
		func(ctx context.Context, in *CallSelection) (replayplan.DecidedCalls, error) {
			return in.decide(ctx, c, replayplan.CallDecision{Action: replayplan.Drop})
		})
}
