package adapters

import (
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/cronio"
	"github.com/weir-run/weir/router/fileio"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/redisio"
	"github.com/weir-run/weir/router/webhook"
)

// This is the list of Weir's connectors.
func init() {
	connector.Register(
		cronio.Connector,
		fileio.Connector,
		kafkaio.Connector,
		redisio.Connector,
		webhook.Connector,
	)
}
