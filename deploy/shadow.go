package deploy

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// shadower is an optional extension of Controller.
type shadower interface {
	StartShadow(ctx context.Context, job *functions.Job) (jobmanager.ShadowView, error)
	Shadow(ctx context.Context, job string) (jobmanager.ShadowView, error)
	CompareShadow(ctx context.Context, job string) (jobmanager.ShadowView, error)
	PromoteShadow(ctx context.Context, job string) (jobmanager.DeployedView, error)
	DiscardShadow(ctx context.Context, job string) error
}

// shadowRoutes serves shadow deployments.
type shadowRoutes struct {
	*API
	controller shadower // may be nil
}

type shadowInput struct {
	JobPath
	ContentType string `header:"Content-Type"`
	RawBody     []byte
}

// register must follow that of jobRoutes, because a shadow has the body of a deployment.
func (a shadowRoutes) register(api huma.API) {
	const path = "/v1/jobs/{job}/shadow"
	huma.Register(api, huma.Operation{
		OperationID: "start-shadow", Method: http.MethodPut, Path: path, Tags: []string{"jobs"},
		Summary:      "Try a version as a shadow",
		Description:  "Forks the job and runs the version on its Kafka input, without output or outside calls. Replaces the job's shadow, if it has one.",
		RequestBody:  api.OpenAPI().Paths["/v1/jobs/{job}"].Put.RequestBody,
		MaxBodyBytes: maxJobBytes, SkipValidateBody: true, BodyReadTimeout: bodyTimeout,
		Errors: []int{http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity, http.StatusServiceUnavailable, http.StatusGatewayTimeout},
	}, a.startShadow)
	huma.Register(api, huma.Operation{
		OperationID: "get-shadow", Method: http.MethodGet, Path: path, Tags: []string{"jobs"},
		Summary: "Describe a job's shadow and its last comparison", Errors: []int{http.StatusNotFound},
	}, shadowHandler(a, shadower.Shadow))
	huma.Register(api, verbOperation("compare-shadow", "Start comparing the shadow at the job's current offsets"), shadowHandler(a, shadower.CompareShadow))
	huma.Register(api, verbOperation("promote-shadow", "Deploy the shadow's version and discard the shadow"), a.promote)
	huma.Register(api, huma.Operation{
		OperationID: "discard-shadow", Method: http.MethodDelete, Path: path, Tags: []string{"jobs"},
		Summary: "Delete a job's shadow", DefaultStatus: http.StatusNoContent, Errors: []int{http.StatusNotFound},
	}, func(ctx context.Context, in *JobPath) (*struct{}, error) {
		_, err := withShadows(ctx, a, callTimeout, func(ctx context.Context, s shadower) (any, error) { return nil, s.DiscardShadow(ctx, in.Job) })
		return nil, err
	})
}

func (a shadowRoutes) startShadow(ctx context.Context, in *shadowInput) (*body[jobmanager.ShadowView], error) {
	return withShadows(ctx, a, prepareTimeout, func(ctx context.Context, s shadower) (jobmanager.ShadowView, error) {
		job, err := decodeJob(in.ContentType, in.RawBody, in.Job)
		if err == nil {
			err = a.admit(ctx, in.Job, job, "")
		}
		if err == nil {
			err = a.names.checkShadowTarget(ctx, in.Job, job)
		}
		if err != nil {
			return jobmanager.ShadowView{}, err
		}
		if qualified.Is(in.Job) {
			job.Qualify()
		}
		if _, err := a.names.checkNamesakes(ctx, job, ""); err != nil { // the version may be promoted
			return jobmanager.ShadowView{}, err
		}
		return s.StartShadow(ctx, job)
	})
}

func (a shadowRoutes) promote(ctx context.Context, in *SwitchQuery) (*body[jobmanager.DeployedView], error) {
	c, ok := a.controller.(checkedSwitcher)
	if !ok {
		return shadowHandler(a, shadower.PromoteShadow)(ctx, &in.JobPath)
	}
	return within(ctx, switchTimeout(c.HasWorkflows(in.Job)), func(ctx context.Context) (jobmanager.DeployedView, error) {
		return c.PromoteShadowWith(ctx, in.Job, in.options(callerOf(ctx)))
	})
}

func shadowHandler[V any](a shadowRoutes, call func(shadower, context.Context, string) (V, error)) func(context.Context, *JobPath) (*body[V], error) {
	return func(ctx context.Context, in *JobPath) (*body[V], error) {
		return withShadows(ctx, a, callTimeout, func(ctx context.Context, s shadower) (V, error) { return call(s, ctx, in.Job) })
	}
}

func withShadows[V any](ctx context.Context, a shadowRoutes, limit time.Duration, call func(context.Context, shadower) (V, error)) (*body[V], error) {
	if a.controller == nil {
		return nil, unsupported("does not run shadows")
	}
	return within(ctx, limit, func(ctx context.Context) (V, error) { return call(ctx, a.controller) })
}

// refuseShadowChanges is middleware that makes the jobs of a shadow read-only.
func refuseShadowChanges(hc huma.Context, next func(huma.Context)) {
	if hc.Operation().Method == http.MethodGet || !jobmanager.IsShadowJob(hc.Param("job")) {
		next(hc)
		return
	}
	_, w := humago.Unwrap(hc)
	newProblem(http.StatusConflict, "shadow-read-only", "the job is part of a shadow", "manage it with weir shadow and the name of the live job").write(w)
}
