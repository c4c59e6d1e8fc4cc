package deploy

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// FunctionQuery names a function of a job. It is exported because huma ignores unexported embedded
// types.
type FunctionQuery struct {
	JobPath
	Function string `query:"function" required:"true" maxLength:"1024" example:"example/counter" doc:"Function type, as namespace/name."`
	function functions.TypeName
}

// Resolve parses the function type.
func (q *FunctionQuery) Resolve(huma.Context) []error {
	var err error
	if q.function, err = functions.ParseTypeName(q.Function); err != nil && q.Function != "" {
		return []error{&huma.ErrorDetail{Location: "query.function", Message: err.Error()}}
	}
	return nil
}

// KeyQuery names a key of a function.
type KeyQuery struct {
	FunctionQuery
	Key string `query:"key" required:"true" doc:"The key, percent-encoded. Any bytes are allowed."`
}

// TimerQuery names a timer of a key, and who changes it.
type TimerQuery struct {
	KeyQuery
	Asker
	ID string `path:"id" maxLength:"512" doc:"ID from the list of timers."`
}

// Resolve calls the resolvers of both embedded types, of which Go would promote only one.
func (q *TimerQuery) Resolve(ctx huma.Context) []error {
	return append(q.KeyQuery.Resolve(ctx), q.Asker.Resolve(ctx)...)
}

type searchInput struct {
	FunctionQuery
	Contains string `query:"contains" doc:"Bytes that the key must contain. If absent, all keys match."`
	Cursor   string `query:"cursor" doc:"Cursor from the previous response of the same search."`
	Limit    int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
}

type timelineInput struct {
	KeyQuery
	Cursor string `query:"cursor" maxLength:"64" doc:"Cursor from the previous response."`
	Wait   bool   `query:"wait" doc:"With a cursor, wait up to 10 seconds for an invocation."`
}

type keyHistoryInput struct {
	KeyQuery
	Cut
}

type rescheduleInput struct {
	TimerQuery
	Body struct {
		Due time.Time `json:"due" doc:"New due time. A time in the past fires the timer now."`
	}
}

func (a dashboardRoutes) registerKeyViews(api huma.API) {
	observe(a, api, huma.Operation{
		OperationID: "search-keys", Path: "/v1/jobs/{job}/keys", Summary: "Search a function's keys", Errors: []int{http.StatusBadRequest},
		Description: "Each request reads the latest checkpoint for about a second. Continue while the response has a cursor.",
	}, func(ctx context.Context, o observer, in *searchInput) (jobmanager.KeyMatches, error) {
		return o.SearchKeys(ctx, in.Job, in.function, jobmanager.KeySearch{Contains: in.Contains, Cursor: in.Cursor, Limit: in.Limit})
	})
	observe(a, api, huma.Operation{
		OperationID: "get-timeline", Path: "/v1/jobs/{job}/timeline", Summary: "Watch the committed invocations of a key",
		Description: "The first request starts the capture. It ends 30 seconds after the last request.",
		Errors:      []int{http.StatusBadRequest, http.StatusTooManyRequests},
	}, func(ctx context.Context, o observer, in *timelineInput) (jobmanager.Timeline, error) {
		ctx, cancel := a.streaming(ctx)
		defer cancel()
		return o.Timeline(ctx, in.Job, in.function, in.Key, in.Cursor, in.Wait)
	})
	observe(a, api, huma.Operation{
		OperationID: "get-key-history", Path: "/v1/jobs/{job}/key-history", Summary: "Get the last invocations of a key",
		Description: "It reads a checkpoint, so the job need not run. Values, logs and error texts need the role deployer.",
		Errors:      []int{http.StatusBadRequest},
	}, func(ctx context.Context, o observer, in *keyHistoryInput) (jobmanager.KeyHistory, error) {
		past, err := o.KeyHistory(ctx, in.Job, in.function, in.Key, in.At)
		if !callerOf(ctx).Can(access.Deployer, past.Namespace) {
			past.HideValues()
		}
		return past, err
	})
	observe(a, api, huma.Operation{
		OperationID: "list-timers", Path: "/v1/jobs/{job}/timers", Summary: "List the timers and service calls of a key", Errors: []int{http.StatusBadRequest},
	}, func(ctx context.Context, o observer, in *KeyQuery) (jobmanager.PendingView, error) {
		return o.Timers(ctx, in.Job, in.function, in.Key)
	})
}

func (a dashboardRoutes) registerTimerEdits(api huma.API) {
	operation := func(id, method, summary string) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: "/v1/jobs/{job}/timers/{id}", Summary: summary, Tags: []string{"state"},
			DefaultStatus: http.StatusNoContent, BodyReadTimeout: bodyTimeout,
			Errors: []int{http.StatusNotFound, http.StatusServiceUnavailable, http.StatusGatewayTimeout},
		}
	}
	huma.Register(api, operation("cancel-timer", http.MethodDelete, "Cancel a timer"), func(ctx context.Context, in *TimerQuery) (*struct{}, error) {
		return nil, a.editTimer(ctx, in, jobmanager.TimerEdit{Cancel: true})
	})
	huma.Register(api, operation("reschedule-timer", http.MethodPut, "Reschedule a timer"), func(ctx context.Context, in *rescheduleInput) (*struct{}, error) {
		return nil, a.editTimer(ctx, &in.TimerQuery, jobmanager.TimerEdit{Due: in.Body.Due})
	})
}

func (a dashboardRoutes) editTimer(ctx context.Context, in *TimerQuery, edit jobmanager.TimerEdit) error {
	if a.controller == nil {
		return errNoObserver
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	edit.ID, edit.By = in.ID, in.by()
	return answer(a.controller.EditTimer(ctx, in.Job, in.function, in.Key, edit))
}
