package deploy

import (
	"context"
	"fmt"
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

// heldCallRoute registers a route for deployers. Even the list needs that role, because it has bodies.
func heldCallRoute[In, Out any](api huma.API, c callDecider, id, method, path, summary string, call func(context.Context, *In) (Out, error)) {
	huma.Register(api, huma.Operation{
		OperationID: id + "-held-calls", Method: method, Path: "/v1/jobs/{job}/held-calls" + path, Summary: summary, Tags: []string{"jobs"},
		Errors: []int{http.StatusNotFound, http.StatusConflict}, Extensions: needs(access.Deployer, inJob), MaxBodyBytes: maxDecisionBytes,
	}, func(ctx context.Context, in *In) (*body[Out], error) {
		if c == nil {
			return nil, unsupported("holds no calls")
		}
		return unbounded(ctx, func(ctx context.Context) (Out, error) { return call(ctx, in) })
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
