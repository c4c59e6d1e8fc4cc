package webhook

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
)

// Connector checks webhooks. It opens nothing, because their requests arrive on the data plane.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{functions.WebhookKind},
	Check: func(_ context.Context, env connector.Env, c functions.Connector) (string, error) {
		_, err := New(c.Webhook, nil, env.Secret)
		return "", err
	},
}
