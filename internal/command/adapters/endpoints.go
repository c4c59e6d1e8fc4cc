package adapters

import (
	"fmt"
	"net"
	"net/http"
	"path/filepath"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/shared/statefun/transport"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// Endpoint returns a client for an endpoint of remote functions. Relative paths of TLS files start
// at the secrets directory, which takes the place of StateFun's class path.
func (a *Set) Endpoint(namespace string, e *functions.Endpoint) (taskmanager.EndpointClient, error) {
	var spec functions.TLS
	if e.TLS != nil {
		spec = *e.TLS
	}
	for _, path := range []*string{&spec.CA, &spec.Cert, &spec.Key} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(a.Config.SecretsDir, *path)
		}
	}
	files, err := certs.OpenWithSecrets(&spec, a.JobSecrets, a.Log)
	if err != nil {
		return nil, err
	}
	return transport.New(transport.Config{Endpoint: e, Dial: new(net.Dialer).DialContext, TLS: files.Client}), nil
}

// checkEndpoints reads the endpoints' TLS files. It does not connect, because a function's service
// may start after its job.
func (a *Set) checkEndpoints(job *functions.Job) error {
	for _, e := range job.Endpoints() {
		client, err := a.Endpoint(job.Namespace, e)
		if err != nil {
			return &router.Problem{Type: "endpoint-unusable", Title: "cannot use an endpoint", Status: http.StatusUnprocessableEntity,
				Detail: fmt.Sprintf("endpoint %s: %v", e.Functions, err), Docs: "docs/reference/errors.md#endpoint-unusable"}
		}
		client.Close()
	}
	return nil
}
