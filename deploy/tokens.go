package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/access"
)

// Identity is the response to GET /v1/whoami.
type Identity struct {
	access.Principal
	Authentication bool `json:"authentication" doc:"False if the server accepts requests without a token."`
}

// CreatedToken is the response to POST /v1/tokens.
type CreatedToken struct {
	access.Token
	Secret string `json:"secret" doc:"The bearer token. It cannot be retrieved again."`
}

// RevokedToken is the response to DELETE /v1/tokens/{namespace}/{name}.
type RevokedToken struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
}

// registerAccessRoute adds an operation that works only if authentication is on.
func registerAccessRoute[I, V any](g *guard, api huma.API, op huma.Operation, call func(context.Context, *I) (V, error)) {
	op.Tags, op.BodyReadTimeout = []string{"access"}, bodyTimeout
	op.Errors = append(op.Errors, http.StatusUnauthorized, http.StatusForbidden, http.StatusConflict)
	huma.Register(api, op, func(ctx context.Context, in *I) (*body[V], error) {
		if g.access == nil {
			return nil, newProblem(http.StatusConflict, "authentication-off", "authentication is off", "start the server with --admin-token-file")
		}
		return bounded(ctx, func(ctx context.Context) (V, error) { return call(ctx, in) })
	})
}

func (g *guard) registerTokens(api huma.API) {
	huma.Register(api, huma.Operation{
		OperationID: "whoami", Method: http.MethodGet, Path: "/v1/whoami", Summary: "Get the caller's name and roles", Tags: []string{"access"},
		Errors: []int{http.StatusUnauthorized}, Extensions: needs("", anyToken),
	}, func(ctx context.Context, _ *struct{}) (*body[Identity], error) {
		return &body[Identity]{Identity{callerOf(ctx).Principal, g.access != nil}}, nil
	})
	registerAccessRoute(g, api, huma.Operation{
		OperationID: "create-token", Method: http.MethodPost, Path: "/v1/tokens", Summary: "Create a token",
		Extensions: needs(access.Admin, inAnyNamespace),
	}, func(ctx context.Context, in *body[access.Token]) (CreatedToken, error) {
		c, token := callerOf(ctx), in.Body
		secret, err := g.access.Store.CreateToken(ctx, c.Principal, token)
		if err == nil {
			c.audit.Namespace, c.audit.Detail = token.Namespace, fmt.Sprintf("%s with role %s", token.Name, token.Role)
		}
		return CreatedToken{token, secret}, err
	})
	registerAccessRoute(g, api, huma.Operation{
		OperationID: "list-tokens", Method: http.MethodGet, Path: "/v1/tokens", Summary: "List tokens, without their secrets",
		Extensions: needs(access.Admin, inAnyNamespace),
	}, func(ctx context.Context, _ *struct{}) ([]access.Token, error) {
		return g.access.Store.Tokens(callerOf(ctx).Principal), nil
	})
	registerAccessRoute(g, api, huma.Operation{
		OperationID: "revoke-token", Method: http.MethodDelete, Path: "/v1/tokens/{namespace}/{name}", Summary: "Revoke a token",
		Errors: []int{http.StatusNotFound}, Extensions: needs(access.Admin, inNamespace),
	}, func(ctx context.Context, in *struct {
		Namespace string `path:"namespace" doc:"Namespace of the token, or * for a cluster-wide token."`
		Name      string `path:"name" doc:"Token name."`
	}) (RevokedToken, error) {
		return RevokedToken{in.Name, in.Namespace}, g.access.Store.RevokeToken(ctx, callerOf(ctx).Principal, in.Namespace, in.Name)
	})
}
