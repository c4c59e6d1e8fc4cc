package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// letterDeleter is an optional interface of a Controller.
type letterDeleter interface {
	DeleteDeadLetters(ctx context.Context, job string, ids []string) (jobmanager.DeletedLetters, error)
}

type deleteLettersInput struct {
	JobPath
	Body struct {
		IDs []string `json:"ids,omitempty" maxItems:"1000" doc:"IDs of the dead letters to delete."`
		All bool     `json:"all,omitempty" doc:"Delete all dead letters. Set either this or ids."`
	}
}

func registerDeleteLetters(api huma.API, deleter letterDeleter) {
	op := verbOperation("delete-dead-letters", "Delete dead letters without redriving them")
	op.Errors = append(op.Errors, http.StatusUnprocessableEntity)
	huma.Register(api, op, func(ctx context.Context, in *deleteLettersInput) (*body[jobmanager.DeletedLetters], error) {
		if in.Body.All == (len(in.Body.IDs) > 0) {
			return nil, huma.Error422UnprocessableEntity("set either ids or all; nothing was deleted")
		}
		if deleter == nil {
			return nil, unsupported("cannot delete dead letters")
		}
		return bounded(ctx, func(ctx context.Context) (jobmanager.DeletedLetters, error) {
			return deleter.DeleteDeadLetters(ctx, in.Job, in.Body.IDs)
		})
	})
}

// letterSearcher is an optional interface of a Controller.
type letterSearcher interface {
	SearchDeadLetters(ctx context.Context, job string, filter jobmanager.LetterFilter, limit int) (jobmanager.FoundLetters, error)
}

type searchLettersInput struct {
	JobPath
	jobmanager.LetterFilter
	Limit int `query:"limit" default:"100" minimum:"0" maximum:"1000" doc:"Maximum number of letters to return. It does not limit the counts."`
}

// registerSearchLetters adds a separate route, because an older server would ignore a filter on the list.
func registerSearchLetters(api huma.API, searcher letterSearcher) {
	huma.Register(api, huma.Operation{
		OperationID: "search-dead-letters", Method: http.MethodGet, Path: "/v1/jobs/{job}/dead-letters/search", Tags: []string{"jobs"},
		Summary: "Filter dead letters, and count them by cause",
		Errors:  []int{http.StatusNotFound, http.StatusUnprocessableEntity},
	}, func(ctx context.Context, in *searchLettersInput) (*body[jobmanager.FoundLetters], error) {
		if searcher == nil {
			return nil, unsupported("cannot search dead letters")
		}
		return bounded(ctx, func(ctx context.Context) (jobmanager.FoundLetters, error) {
			return searcher.SearchDeadLetters(ctx, in.Job, in.LetterFilter, in.Limit)
		})
	})
}
