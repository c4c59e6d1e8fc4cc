package server

import (
	"cmp"
	"net"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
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
