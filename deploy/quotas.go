package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// quotaStore holds the limits of namespaces.
type quotaStore interface {
	Quotas(ctx context.Context) ([]jobmanager.QuotaView, error)
	Quota(ctx context.Context, namespace string) (jobmanager.QuotaView, error)
	SetQuota(ctx context.Context, namespace string, quota functions.Quota) (jobmanager.QuotaView, error)
}

// quotasWithModules adds what the module store knows to the views of a quotaStore.
type quotasWithModules struct {
	quotaStore
	modules *Modules
}

func (q quotasWithModules) Quotas(ctx context.Context) ([]jobmanager.QuotaView, error) {
	all, err := q.quotaStore.Quotas(ctx)
	for i := range all {
		all[i].ModuleFiles = q.modules.Usage()[all[i].Namespace]
	}
	return all, err
}

func (q quotasWithModules) Quota(ctx context.Context, namespace string) (jobmanager.QuotaView, error) {
	view, err := q.quotaStore.Quota(ctx, namespace)
	view.ModuleFiles = q.modules.Usage()[namespace]
	return view, err
}

// NamespacePath names a tenant by its path. It is exported because huma looks past embedded types that are not.
type NamespacePath struct {
	Namespace string `path:"namespace" pattern:"^[A-Za-z0-9._-]+$" maxLength:"255" example:"ads" doc:"Job namespace."`
}

type quotaInput struct {
	NamespacePath
	Body functions.Quota
}

// registerQuotas adds what limits the jobs of a namespace, and shows what they use.
func registerQuotas(api huma.API, c quotaStore) {
	huma.Register(api, huma.Operation{
		OperationID: "list-quotas",
		Extensions:  needs(access.Viewer, inAnyNamespace),
		Method:      http.MethodGet,
		Path:        "/v1/quotas",
		Summary:     "List namespaces that have a quota or a job",
		Tags:        []string{"quotas"},
		Errors:      []int{http.StatusServiceUnavailable},
	}, func(ctx context.Context, _ *struct{}) (*body[[]jobmanager.QuotaView], error) {
		return bounded(ctx, visible(c.Quotas, func(v *jobmanager.QuotaView) string { return v.Namespace }))
	})
	huma.Register(api, huma.Operation{
		OperationID: "get-quota",
		Extensions:  needs(access.Viewer, inNamespace),
		Method:      http.MethodGet,
		Path:        "/v1/quotas/{namespace}",
		Summary:     "Get a namespace's quota and usage",
		Tags:        []string{"quotas"},
		Errors:      []int{http.StatusServiceUnavailable},
	}, func(ctx context.Context, in *NamespacePath) (*body[jobmanager.QuotaView], error) {
		return bounded(ctx, func(ctx context.Context) (jobmanager.QuotaView, error) { return c.Quota(ctx, in.Namespace) })
	})
	huma.Register(api, huma.Operation{
		OperationID:     "set-quota",
		Method:          http.MethodPut,
		Path:            "/v1/quotas/{namespace}",
		Summary:         "Set a namespace's quota",
		Description:     "Replaces all limits of the namespace. An absent or zero limit means unlimited. Running jobs are not stopped if they exceed the new limits.",
		Tags:            []string{"quotas"},
		BodyReadTimeout: bodyTimeout,
		Errors:          []int{http.StatusUnprocessableEntity, http.StatusServiceUnavailable},
	}, func(ctx context.Context, in *quotaInput) (*body[jobmanager.QuotaView], error) {
		return bounded(ctx, func(ctx context.Context) (jobmanager.QuotaView, error) {
			entry := &callerOf(ctx).audit
			entry.Namespace, entry.Detail = in.Namespace, auditDetail(in.Body)
			return c.SetQuota(ctx, in.Namespace, in.Body)
		})
	})
}
