package httpio

import (
	"context"
	"strings"

	"github.com/weir-run/weir/internal/access"
	"github.com/weir-run/weir/router"
)

// authorized returns the call of a request whose token has the invoker role in its namespace. A
// webhook request may lack a token, in which case the JobManager requires a signature.
func (g *gate) authorized(ctx context.Context, r *request) (router.Call, *router.Problem) {
	call, problem := r.call()
	if g.authenticator == nil {
		return call, problem
	}
	principal, err := g.authenticator.Authenticate(ctx, r.authorization)
	switch {
	case problem != nil:
	case err == nil:
		err = principal.Require(access.Invoker, call.Namespace)
	case strings.HasPrefix(call.Type, router.WebhookPrefix):
		call.Anonymous, err = true, nil
	}
	if err != nil {
		problem = access.Problem(err)
	}
	return call, problem
}
