package deploy

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

type eventsInput struct {
	JobPath
	After  uint64 `query:"after" doc:"Return only events after this event number."`
	Follow bool   `query:"follow" doc:"Stream events as they occur, one JSON object per line."`
}

func (a viewRoutes) registerEvents(api huma.API) {
	list := api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[[]jobmanager.Event](), true, "Events")
	huma.Register(api, huma.Operation{
		OperationID: "list-events",
		Method:      http.MethodGet,
		Path:        "/v1/jobs/{job}/events",
		Summary:     "List a job's events, oldest first",
		Tags:        []string{"jobs"},
		Responses: map[string]*huma.Response{"200": {
			Description: "The retained events. With follow=true, one JSON object per line.",
			Content: map[string]*huma.MediaType{
				"application/json":     {Schema: list},
				"application/x-ndjson": {Schema: &huma.Schema{Type: huma.TypeString}},
			},
		}},
		Errors: []int{http.StatusNotFound},
	}, a.events)
}

func (a viewRoutes) events(ctx context.Context, in *eventsInput) (*huma.StreamResponse, error) {
	events, err := bounded(ctx, func(ctx context.Context) ([]jobmanager.Event, error) {
		return a.controller.Events(ctx, in.Job, in.After, false)
	})
	if err != nil {
		return nil, err
	}
	if !in.Follow {
		return &huma.StreamResponse{Body: func(hc huma.Context) {
			hc.SetHeader("Content-Type", "application/json")
			// The client is gone when this fails: nobody is left to tell.
			_ = json.NewEncoder(hc.BodyWriter()).Encode(events.Body)
		}}, nil
	}
	return a.lines(ctx, true, func(ctx context.Context, yield func(any) bool) {
		after, next := in.After, events.Body
		for ctx.Err() == nil {
			for _, e := range next {
				if after = e.Number; !yield(e) {
					return
				}
			}
			var err error
			if next, err = a.controller.Events(ctx, in.Job, after, true); err != nil { // the job is gone, and so ends the stream
				return
			}
		}
	}), nil
}
