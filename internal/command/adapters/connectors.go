package adapters

import (
	"sync"

	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/cronio"
	"github.com/weir-run/weir/router/fileio"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/router/postgresio"
	"github.com/weir-run/weir/router/postgresio/cdc"
	"github.com/weir-run/weir/router/redisio"
	"github.com/weir-run/weir/router/webhook"
)

// RegisterConnectors registers Weir's connectors. A program must call it before it reads any job.
var RegisterConnectors = sync.OnceFunc(func() {
	connector.Register(
		cdc.Connector,
		cronio.Connector,
		fileio.Connector,
		kafkaio.Connector,
		postgresio.Connector,
		redisio.Connector,
		webhook.Connector,
	)
})
