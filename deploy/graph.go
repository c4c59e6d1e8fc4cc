package deploy

import (
	"context"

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
		return jobmanager.GraphView{}, unsupported("does not provide job graphs")
	})
}
