package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// grapher is an optional extension of Controller.
type grapher interface {
	Graph(ctx context.Context, job string) (jobmanager.GraphView, error)
}

func registerGraph(api huma.API, g grapher) {
	register(api, "get-graph", "/v1/jobs/{job}/graph", "Get the job graph with its current load", func(ctx context.Context, job string) (jobmanager.GraphView, error) {
		if g != nil {
			return g.Graph(ctx, job)
		}
		return jobmanager.GraphView{}, newProblem(http.StatusNotFound, "no-such-route", "no such route", "this server does not provide job graphs")
	})
}
