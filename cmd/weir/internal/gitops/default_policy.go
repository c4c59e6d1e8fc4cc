package gitops

import (
	"context"
	"net/http"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/shared/access"
)

// applyDefaultPolicy sets the policy of all namespaces, unless Weir has recorded its revision. It is a
// setting and not a resource, because a resource could arrive after the jobs that it should confine.
func (r *Reconciler) applyDefaultPolicy(ctx context.Context) error {
	if r.cfg.DefaultPolicy == nil {
		return nil
	}
	const path = "/v1/policies/" + access.AllNamespaces
	api, revision := r.client("gitops:default-policy", access.Admin, access.AllNamespaces), hashOf(r.cfg.DefaultPolicy)
	var current deploy.PolicyView
	err := api.get(ctx, path, &current)
	if err == nil && current.Revision != revision {
		err = api.call(ctx, http.MethodPut, path+"?revision="+revision, nil, r.cfg.DefaultPolicy, nil)
	}
	if err != nil && ctx.Err() == nil {
		r.cfg.Log.Warn("cannot apply the default policy; retrying", "err", err)
	}
	return err
}

// keepDefaultPolicy applies the default policy again if a restored backup has replaced it.
func (r *Reconciler) keepDefaultPolicy(ctx context.Context) {
	for sleep(ctx, namespacePoll, nil) {
		_ = r.applyDefaultPolicy(ctx) // it logs its failure
	}
}
