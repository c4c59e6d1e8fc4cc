package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

// Health is the answer of /healthz and /readyz.
type Health struct {
	Status  string `json:"status" enum:"ok"`
	Warning string `json:"warning,omitempty" doc:"A problem that does not make the process unready, such as a disk that is almost full."`
}

// readiness returns the response of /readyz.
func (c *Config) readiness(ctx context.Context, ready func(context.Context) error) (Health, error) {
	health, err := Health{Status: "ok"}, ready(ctx)
	if err == nil && c.Health != nil {
		health.Warning, err = c.Health.Check()
	}
	return health, err
}

func (a *API) registerHealth(api huma.API, ready func(context.Context) error) {
	huma.Register(api, huma.Operation{
		OperationID: "health",
		Extensions:  needs("", noToken),
		Method:      http.MethodGet,
		Path:        "/healthz",
		Summary:     "Check that the process is alive",
		Tags:        []string{"server"},
	}, func(context.Context, *struct{}) (*body[Health], error) {
		return &body[Health]{Body: Health{Status: "ok"}}, nil
	})
	huma.Register(api, huma.Operation{
		OperationID: "ready",
		Extensions:  needs("", noToken),
		Method:      http.MethodGet,
		Path:        "/readyz",
		Summary:     "Check that the server is ready for deployments and invocations",
		Tags:        []string{"server"},
		Errors:      []int{http.StatusServiceUnavailable},
	}, func(ctx context.Context, _ *struct{}) (*body[Health], error) {
		health, err := a.cfg.readiness(ctx, ready)
		if err != nil {
			return nil, newProblem(http.StatusServiceUnavailable, "not-ready", "not ready", err.Error())
		}
		return &body[Health]{Body: health}, nil
	})
	huma.Register(api, huma.Operation{
		OperationID: "version",
		Extensions:  needs("", anyToken),
		Method:      http.MethodGet,
		Path:        "/v1/version",
		Summary:     "Get the server's version and addresses",
		Tags:        []string{"server"},
	}, func(context.Context, *struct{}) (*body[Release], error) {
		return &body[Release]{Body: a.cfg.Release}, nil
	})
}
