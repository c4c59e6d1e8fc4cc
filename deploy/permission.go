package deploy

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/weir-run/weir/internal/shared/access"
)

// scope determines the namespace in which an operation's role is required.
type scope string

const (
	inJob       scope = "job"       // the namespace of {job}
	inSavepoint scope = "savepoint" // the namespace of {savepoint}
	inNamespace scope = "namespace" // the namespace in the path
	inCluster   scope = "cluster"   // all namespaces
	// inAnyNamespace leaves it to the handler to filter its result or check a specific namespace.
	inAnyNamespace scope = "any"
	// These two need no role.
	anyToken scope = "authenticated"
	noToken  scope = "open"
)

const permissionExtension = "x-weir-permission"

type permission struct {
	Role  access.Role `json:"role,omitempty"`
	Scope scope       `json:"scope"`
}

// needs returns the Extensions of an operation for which the default of permissionOf is wrong.
func needs(role access.Role, in scope) map[string]any {
	return map[string]any{permissionExtension: permission{role, in}}
}

// permissionOf returns what an operation declares. By default, a viewer may read a job or
// savepoint, a deployer may change it, and everything else is reserved for cluster admins.
func permissionOf(op *huma.Operation) permission {
	if declared, ok := op.Extensions[permissionExtension].(permission); ok {
		return declared
	}
	role := access.Deployer
	if op.Method == http.MethodGet {
		role = access.Viewer
	}
	switch {
	case strings.HasPrefix(op.Path, "/v1/jobs/{job}"):
		return permission{role, inJob}
	case strings.HasPrefix(op.Path, "/v1/savepoints/{savepoint}"):
		return permission{role, inSavepoint}
	}
	return permission{access.Admin, inCluster}
}

// protect documents and enforces the permission of every operation that is registered afterwards.
func (g *guard) protect(api huma.API) {
	document := api.OpenAPI()
	document.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer"}}
	document.Security = []map[string][]string{{"token": {}}, {}}
	document.OnAddOperation = append(document.OnAddOperation, func(_ *huma.OpenAPI, op *huma.Operation) {
		if op.Extensions == nil {
			op.Extensions = map[string]any{}
		}
		op.Extensions[permissionExtension] = permissionOf(op)
	})
	if g.access == nil {
		api.UseMiddleware(g.withReserve)
		return
	}
	api.UseMiddleware(func(hc huma.Context, next func(huma.Context)) {
		needed := permissionOf(hc.Operation())
		namespace, err := g.authorize(hc, needed)
		switch {
		case err != nil:
		case hc.Operation().Method == http.MethodGet || needed.Role == access.Viewer:
			next(hc)
		default:
			g.withReserve(hc, func(hc huma.Context) { err = g.audited(hc, namespace, next) })
		}
		if err != nil {
			_, w := humago.Unwrap(hc)
			writeError(w, err)
		}
	})
}

// authorize checks a permission, and returns the namespace that the request concerns.
func (g *guard) authorize(hc huma.Context, needed permission) (namespace string, err error) {
	ctx, namespace := hc.Context(), access.AllNamespaces
	p := callerOf(ctx).Principal
	switch {
	case needed.Scope == noToken || needed.Scope == anyToken:
		return namespace, nil
	case needed.Scope == inCluster:
	case needed.Scope == inNamespace:
		namespace = hc.Param("namespace")
	case len(p.Namespaces(needed.Role)) == 0:
		return "", fmt.Errorf("%w: %q needs the %s role", access.ErrForbidden, p.Name, needed.Role)
	case needed.Scope == inAnyNamespace:
		return namespace, nil
	case needed.Scope == inJob:
		if namespace, err = g.jobNamespace(ctx, hc.Param("job")); err == nil {
			err = g.checkSavepointParameters(hc)
		}
	case needed.Scope == inSavepoint:
		namespace, err = g.savepointNamespace(ctx, hc.Param("savepoint"))
	}
	if err != nil {
		return "", err
	}
	return namespace, p.Require(needed.Role, namespace)
}

// canView reports whether the caller may see what belongs to a namespace.
func canView(ctx context.Context, namespace string) bool {
	return callerOf(ctx).Can(access.Viewer, namespace)
}

// visible returns the items of a list that the caller may see in the request's scope, never nil.
func visible[V any](list func(context.Context) ([]V, error), namespace func(*V) string) func(context.Context) ([]V, error) {
	return func(ctx context.Context) ([]V, error) {
		all, err := list(ctx)
		items := make([]V, 0, len(all))
		for i := range all {
			if in, scope := namespace(&all[i]), callerOf(ctx).scope; canView(ctx, in) && (scope == "" || scope == in) {
				items = append(items, all[i])
			}
		}
		return items, err
	}
}
