package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/messageplan"
)

// messageDropper is an optional extension of Controller.
type messageDropper interface {
	Messages(ctx context.Context, job string, selection messageplan.Selection, limit int) (messageplan.PendingMessages, error)
	DropMessages(ctx context.Context, job string, drop messageplan.Drop) (messageplan.PendingMessages, error)
}

type messageRoutes struct{ controller messageDropper }

func (a messageRoutes) register(api huma.API) {
	operation := func(id, method, path, summary string) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: "/v1/jobs/{job}/messages" + path, Summary: summary, Tags: []string{"jobs"},
			Errors: []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict},
		}
	}
	huma.Register(api, operation("list-messages", http.MethodGet, "", "Count pending messages by target, and list them"),
		func(ctx context.Context, in *struct {
			JobPath
			messageplan.Selection
			Limit int `query:"limit" minimum:"0" maximum:"10000" doc:"Number of messages to list. Without it, they are only counted."`
		}) (*body[messageplan.PendingMessages], error) {
			if a.controller == nil {
				return nil, unsupported("cannot list pending messages")
			}
			return unbounded(ctx, func(ctx context.Context) (messageplan.PendingMessages, error) {
				return a.controller.Messages(ctx, in.Job, in.Selection, in.Limit)
			})
		})
	huma.Register(api, operation("drop-messages", http.MethodPost, "/drop", "Drop pending invocations that have not started"),
		func(ctx context.Context, in *struct {
			JobPath
			Asker
			messageplan.Selection
			All    bool `query:"all" doc:"Required if no other parameter selects messages."`
			DryRun bool `query:"dryRun" doc:"Return the plan without changing anything."`
		}) (*body[messageplan.PendingMessages], error) {
			if a.controller == nil {
				return nil, unsupported("cannot drop pending messages")
			}
			drop := messageplan.Drop{Selection: in.Selection, All: in.All, DryRun: in.DryRun, By: in.by()}
			return unbounded(ctx, func(ctx context.Context) (messageplan.PendingMessages, error) { return a.drop(ctx, in.Job, drop) })
		})
}

func (a messageRoutes) drop(ctx context.Context, job string, drop messageplan.Drop) (messageplan.PendingMessages, error) {
	view, err := a.controller.DropMessages(ctx, job, drop)
	detail := drop.Selection.String()
	if err == nil {
		detail += fmt.Sprintf(", messages: %d, awaited: %d", view.Droppable, view.Awaited)
	}
	callerOf(ctx).audit.Detail = detail
	return view, err
}
