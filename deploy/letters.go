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
			return nil, newProblem(http.StatusNotFound, "no-such-route", "no such route", "this server cannot delete dead letters")
		}
		return bounded(ctx, func(ctx context.Context) (jobmanager.DeletedLetters, error) {
			return deleter.DeleteDeadLetters(ctx, in.Job, in.Body.IDs)
		})
	})
}
