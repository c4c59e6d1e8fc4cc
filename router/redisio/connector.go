package redisio

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

// Connector reads Redis streams.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{functions.RedisKind},
	OpenIngress: func(env connector.Env, r *router.IngressRequest) (router.Ingress, error) {
		return OpenIngress(Config{
			Ingress: *r.Spec, Task: r.Task, Tasks: r.Tasks, Positions: r.Positions, Started: r.Started, Secrets: env.Secret, Log: r.Log,
		})
	},
	Check: func(ctx context.Context, env connector.Env, c functions.Connector) (string, error) {
		if reached, err := Check(ctx, Config{Ingress: *c.Ingress, Secrets: env.Secret, Log: env.Log}); reached || err != nil {
			return "streams are readable on " + c.Ingress.Redis.Address, err
		}
		return "Redis at " + c.Ingress.Redis.Address + " is unavailable" + connector.WillWait, nil
	},
}
