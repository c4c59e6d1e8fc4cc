package server

import (
	"cmp"
	"context"
	"net"

	"github.com/weir-run/weir/cmd/weir/internal/gitops"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// openKubernetes returns a client of the cluster in which this process runs.
func openKubernetes(w *Resources) (*kubeapi.Client, error) {
	host, _ := w.Env.Lookup("KUBERNETES_SERVICE_HOST")
	port, _ := w.Env.Lookup("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, usererr.New("cannot find the Kubernetes API server",
			"run this process in a pod, or set KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT")
	}
	dir := cmp.Or(w.Config.Member.Kubernetes.ServiceAccountDir, config.DefaultServiceAccountDir)
	return kubeapi.Open(net.JoinHostPort(host, port), w.Env.Abs(dir))
}

// openGitOps returns the reconciler's client, or nil without --gitops.
func openGitOps(w *Resources) (*kubeapi.Client, error) {
	switch {
	case !w.Config.Member.Kubernetes.GitOps:
		return nil, nil
	case !w.Config.Security.Authenticated():
		return nil, usererr.New("configuration: gitops requires authentication, which enforces roles and policies", "set --admin-token-file")
	}
	return openKubernetes(w)
}

type roleFunc func(context.Context) error

func (f roleFunc) Run(ctx context.Context) error { return f(ctx) }

// reconciler returns the role that reconciles custom resources during a term. It ends as soon as the
// process begins to stop, because jobs that drain would look stopped by an operator.
func (l *leading) reconciler(process context.Context, api *deploy.API, jobs *jobmanager.Manager, reign *leadershipMonitor) role {
	return roleFunc(func(term context.Context) error {
		if l.kube == nil {
			return nil
		}
		ctx, cancel := context.WithCancel(process)
		defer cancel()
		defer context.AfterFunc(term, cancel)()
		policy := l.Config.Member.Kubernetes.DefaultPolicy
		return gitops.New(gitops.Config{Kube: l.kube, API: api, Log: l.Log, Meter: l.Telemetry.Meter, DefaultPolicy: policy, Leading: func(ctx context.Context) error {
			if over, err := reign.superseded(ctx); over || err != nil {
				return cmp.Or(err, error(errNotLeading))
			}
			return jobs.Ready(ctx)
		}}).Run(ctx)
	})
}
