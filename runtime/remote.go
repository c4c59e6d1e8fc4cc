package runtime

import "github.com/weir-run/weir/runtime/internal/wire"

// A Host is the network between processes: roles join it by name as they join Local's. See wire.Host.
type (
	Host       = wire.Host
	HostConfig = wire.HostConfig
	Token      = wire.Token
	Place      = wire.Place
	Exchange   = wire.Exchange
	Peer       = wire.Peer
	Objection  = wire.Objection
)

// Remote makes the network of this process with the others of its cluster; it works once it runs.
func Remote(config HostConfig) (*Host, error) { return wire.NewHost(config) }
