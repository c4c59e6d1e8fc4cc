package gitops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

var errUnapplied = errors.New("waiting for the quota and the policy of WeirNamespace")

// grant is the result of applying a WeirNamespace in this term. A status cannot replace it, because
// Weir's storage may have been replaced since that was written.
type grant struct {
	object  *resource // nil until there is a result
	refused bool
	policy  string // a hash of the effective policy

	limits, used functions.Quota
}

// namespace reconciles a WeirNamespace.
func (p *pass) namespace(ctx context.Context) (outcome, error) {
	o, name, spec := p.object, p.object.Metadata.Name, p.object.Spec.namespaceSpec
	if last := o.reported(); last.reason == refused {
		p.publish(grant{object: o, refused: true})
		return last, nil
	}
	declared, err := spec.limits()
	if err != nil {
		p.publish(grant{object: o, refused: true})
		return refused.because("%v", err), nil
	}
	api := p.client("weirnamespace:"+name, access.Admin, access.AllNamespaces)
	var policy deploy.PolicyView
	var quota jobmanager.QuotaView
	if err := api.get(ctx, "/v1/policies/"+name, &policy); err != nil {
		return outcome{}, err
	}
	// The policy is written last, so its revision covers the quota too.
	if revision := hashOf(declared, spec.Policy); policy.Revision != revision {
		err := p.begin(ctx, "applying the quota and the policy")
		if err == nil && spec.Quota != nil {
			err = api.call(ctx, http.MethodPut, "/v1/quotas/"+name, nil, declared, nil)
		}
		next := spec.Policy
		if next == nil {
			next = policy.Policy
		}
		if err == nil {
			policy = deploy.PolicyView{}
			err = api.call(ctx, http.MethodPut, "/v1/policies/"+name+"?revision="+revision, nil, next, &policy)
		}
		if refusal := refusalOf(err); refusal != nil {
			p.publish(grant{object: o, refused: true})
			return refused.because("%v", refusal), nil
		} else if err != nil {
			return outcome{}, err
		}
	}
	if err := api.get(ctx, "/v1/quotas/"+name, &quota); err != nil {
		return outcome{}, err
	}
	delete(policy.Effective, access.File) // its default has this process's directories
	p.publish(grant{object: o, policy: hashOf(policy.Policy, policy.Effective), limits: quota.Limits, used: quota.Used})
	var limits functions.Quota
	text, _ := json.Marshal(declared)
	_ = json.Unmarshal(text, &limits) // the API has accepted it
	if spec.Quota != nil && limits != quota.Limits || spec.Policy != nil && !maps.EqualFunc(spec.Policy, policy.Policy, slices.Equal) {
		return differs.because("the quota or the policy was changed in Weir, and stays so until one of them changes here; see weir audit"), nil
	}
	if len(policy.Violations) > 0 {
		return applied.because("the policy would refuse these existing jobs: %s", strings.Join(slices.Sorted(maps.Keys(policy.Violations)), ", ")), nil
	}
	return applied.because("the quota, the policy and the grant are in force"), nil
}

// publish makes the result of a namespace's pass known to its jobs.
func (r *Reconciler) publish(g grant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.workers[kubeapi.WeirNamespaces][g.object.key()]
	if old := w.grant; old.object == nil || !old.object.sameSpec(g.object) || old.policy != g.policy {
		r.notifyGranted(g.object)
	}
	w.grant = g
}

// notifyGranted wakes the jobs to which any of the objects, which may be nil, grants a namespace.
// The caller holds r.mu.
func (r *Reconciler) notifyGranted(objects ...*resource) {
	for _, o := range objects {
		if o == nil || len(o.Spec.KubernetesNamespaces) == 0 {
			continue
		}
		for _, w := range r.workers[kubeapi.WeirJobs] {
			if w.object != nil && slices.Contains(o.Spec.KubernetesNamespaces, w.object.Metadata.Namespace) {
				w.notify()
			}
		}
	}
}

// grantOf returns the grant of a Kubernetes namespace, or why it has none. An error means that the
// answer is not known yet.
func (r *Reconciler) grantOf(namespace string) (_ grant, denial string, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var names []string
	for name, w := range r.workers[kubeapi.WeirNamespaces] {
		if o := w.object; o != nil && !o.deleting() && slices.Contains(o.Spec.KubernetesNamespaces, namespace) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if len(names) == 0 {
		return grant{}, fmt.Sprintf("no WeirNamespace has %s in its kubernetesNamespaces; ask an administrator to add it", namespace), nil
	}
	switch w := r.workers[kubeapi.WeirNamespaces][names[0]]; {
	case len(names) > 1:
		return grant{}, fmt.Sprintf("the WeirNamespaces %s each grant %s; ask an administrator to keep one", strings.Join(names, " and "), namespace), nil
	case w.grant.object == nil || !w.grant.object.sameSpec(w.object):
		return grant{}, "", fmt.Errorf("%w %s", errUnapplied, names[0])
	case w.grant.refused:
		return grant{}, fmt.Sprintf("WeirNamespace %s was refused; ask an administrator to correct it", names[0]), nil
	default:
		return w.grant, "", nil
	}
}
