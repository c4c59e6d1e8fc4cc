package main

import (
	"context"
	"errors"
	"net"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/server/config"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/resourcemanager"
)

// resourceManagerCommand runs the ResourceManager of a cluster alone.
func (s *shell) resourceManagerCommand() *cobra.Command {
	return s.serving(config.RoleResourceManager, &cobra.Command{
		Use:   "resourcemanager",
		Short: "Run a standalone ResourceManager",
		Long: `The ResourceManager allocates slots and, with --driver, starts and stops TaskManagers on demand. By
default it runs inside the leading JobManager. To use a standalone one, pass --resourcemanager to
all JobManagers and TaskManagers.

It stores no state. While it is unavailable, running jobs continue and requests for slots wait.`,
		Example: `  weir resourcemanager --join-token '${file:token}'
  weir jobmanager --resourcemanager rm:6124 --data jm --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'
  weir taskmanager --resourcemanager rm:6124 --jobmanager jm:6123 --data tm1 --checkpoint-storage /mnt/weir --kafka broker:9092 --join-token '${file:token}'`,
	})
}

// wireResourceManager makes the ResourceManager of a cluster.
func wireResourceManager(w wiring) (*node, error) {
	m := &member{}
	var err error
	if m.rpc, err = net.Listen("tcp", w.Config.Member.RPC); err != nil {
		return nil, portFailure(err, w.Config.Member.RPC, "--"+config.KeyRPC)
	}
	if m.address, err = w.Config.Member.Advertised(m.rpc.Addr()); err != nil {
		return nil, errors.Join(err, m.close())
	}
	fleet, err := openFleet(&w, m.address)
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	if err := m.join(&w, w.Config.Member.Name); err != nil {
		return nil, errors.Join(err, m.close())
	}
	resources := resourcemanager.New(m.host.Join(roles.ResourceManager), resourcemanager.Config{Log: w.Log, Fleet: fleet})
	return &node{
		Run:   func(ctx context.Context) error { return runAll(ctx, m.host, resources) },
		Ready: func(context.Context) error { return resources.Ready() },
		RPC:   m.address, Close: m.close,
	}, nil
}
