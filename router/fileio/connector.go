package fileio

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

// Connector reads files.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{functions.FileKind},
	OpenIngress: func(env connector.Env, r *router.IngressRequest) (router.Ingress, error) {
		return OpenIngress(Config{Ingress: *r.Spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Allow: env.AllowFile, Log: r.Log})
	},
	Check: func(_ context.Context, env connector.Env, c functions.Connector) (string, error) {
		n, err := Check(Config{Ingress: *c.Ingress, Allow: env.AllowFile})
		return fmt.Sprintf("files of %s: %d", c, n), err
	},
}
