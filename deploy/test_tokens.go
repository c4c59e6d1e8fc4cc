package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

const testTokenLifetime = 24 * time.Hour

// TestUser is the body of POST /v1/jobs/{job}/test-tokens.
type TestUser struct {
	Subject string                     `json:"subject" minLength:"1" maxLength:"255"`
	Claims  map[string]json.RawMessage `json:"claims,omitempty" doc:"Additional claims."`
	Expires time.Time                  `json:"expires,omitzero" required:"false" doc:"The default is in 24 hours."`
}

// TestToken is an end user's token that only the issuing weir dev accepts.
type TestToken struct {
	Token string `json:"token"`
}

func (a *API) registerTestTokens(api huma.API, versions func(context.Context, string) ([]jobmanager.VersionView, error)) {
	huma.Register(api, huma.Operation{
		OperationID: "create-test-token", Method: http.MethodPost, Path: "/v1/jobs/{job}/test-tokens", Summary: "Create an end user's token in weir dev",
		Tags: []string{"access"}, BodyReadTimeout: bodyTimeout, Errors: []int{http.StatusNotFound},
	}, func(ctx context.Context, in *struct {
		Job  string `path:"job"`
		Body TestUser
	}) (*body[TestToken], error) {
		return bounded(ctx, func(ctx context.Context) (TestToken, error) {
			if a.cfg.TestIssuer == nil {
				return TestToken{}, newProblem(http.StatusNotFound, "no-such-route", "no test tokens", "only weir dev issues test tokens; get a token from the job's issuer")
			}
			all, err := versions(ctx, in.Job)
			for i := range all {
				if user := in.Body; all[i].Current {
					token, err := a.cfg.TestIssuer.Issue(&all[i].Spec, user.Subject, user.Claims, cmp.Or(user.Expires, time.Now().Add(testTokenLifetime)))
					return TestToken{token}, err
				}
			}
			return TestToken{}, cmp.Or[error](err, newProblem(http.StatusNotFound, "unknown-job", "no such job", "the job has no current version"))
		})
	})
}
