package server

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/weir-run/weir/cmd/weir/internal/modulecache"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/jobcall"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// member is what the processes of a cluster have in common.
type member struct {
	storage checkpoint.Storage
	cache   *modulecache.Cache
	rpc     net.Listener
	host    *roles.Host // the part of the network that is in this process
	address string      // where the others reach it

	closeStorage func() error

	verify   func(context.Context, roles.Peer) error // see HostConfig
	objected func(text string)                       // see HostConfig
}

// openMember opens what a process of a cluster works with.
func openMember(ctx context.Context, w *Resources) (_ *member, err error) {
	m := &member{}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.close())
		}
	}()
	if m.storage, m.closeStorage, err = openStorage(ctx, w); err != nil {
		return nil, err
	}
	if m.cache, err = openModules(w, m.storage); err != nil {
		return nil, err
	}
	if m.rpc, err = net.Listen("tcp", w.Config.Member.RPC); err != nil {
		return nil, portFailure(err, w.Config.Member.RPC, "--"+config.KeyRPC)
	}
	if m.address, err = w.Config.Member.Advertised(m.rpc.Addr()); err != nil {
		return nil, err
	}
	return m, nil
}

// join makes the host of this process under a name.
func (m *member) join(w *Resources, name string) error {
	c := &w.Config.Member
	token, err := w.Secrets(c.Token)
	if err != nil {
		return fmt.Errorf("configuration: %s: %w", config.KeyJoinToken, err)
	}
	m.host, err = roles.Remote(roles.HostConfig{
		Cluster: c.ID, Role: c.Role, Name: name, Address: m.address, Seeds: c.Seeds(), Listener: m.rpc,
		TLS: c.TLS(), ManagerCertName: c.ManagerCertName, Token: roles.Token(token), Log: w.Log,
		Verify: m.verify, Objected: m.objected,
	})
	if err != nil {
		return fmt.Errorf("join the cluster: %w", err)
	}
	return nil
}

func (m *member) close() error {
	var errs []error
	if m.rpc != nil {
		_ = m.rpc.Close() // the host that ran has closed it already
	}
	if m.cache != nil {
		errs = append(errs, m.cache.Close())
	}
	if m.storage != nil {
		errs = append(errs, m.closeStorage())
	}
	return errors.Join(errs...)
}

// assembleTaskManager makes a TaskManager of a cluster.
func assembleTaskManager(ctx context.Context, w Resources) (*Node, error) {
	m, err := openMember(ctx, &w)
	if err != nil {
		return nil, err
	}
	check := &leaderCheck{storage: m.storage, name: w.Config.Member.Name}
	m.verify = check.verify
	if err := m.join(&w, w.Config.Member.Name); err != nil {
		return nil, errors.Join(err, m.close())
	}
	space, err := openSpace(&w)
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	a := w.adapters(space)
	calls := jobcall.New(a.Services().Call)
	tasks := taskmanager.New(m.host.Join(w.Config.Member.Name), taskmanager.Config{
		Slots: w.Config.Slots, Storage: m.storage, CheckStorage: check.recheck, CheckDisk: w.checkDisk, Disk: w.localDisk(space, m.cache), CheckRedis: a.CheckRedis, Login: a.Login, Log: w.Log,
		Secrets: a.JobSecrets,
		State:   a.State, Ingress: a.Ingress, Egress: a.Egress, Encoder: a.Encoder, Endpoint: a.Endpoint, CallService: calls.Call, Reach: a.Reach, Watch: a.Watch, Modules: m.cache.Load,
		Precompile: m.cache.Precompile, LowMemory: w.Memory.Low, Memory: w.Memory,
		Host: m.host, Address: m.address, Labels: w.Config.Member.Labels, Offers: w.Config.Member.Offered(1),
		Resources: w.Config.Member.ResourceEndpoint(), DrainTimeout: w.Config.Member.DrainTimeout, Hung: func() { w.Exit(usererr.ExitFailed) },
		Meter: w.Telemetry.Meter, Tracing: w.Telemetry.Tracing, Rested: freeMemory,
	})
	calls.Dispatch = tasks.Dispatch
	return &Node{
		Run: func(ctx context.Context) error {
			return runRoles(ctx, tasks, m.host, space, calls, modulecache.Evictor{Cache: m.cache})
		},
		Ready: func(context.Context) error {
			if _, connected := tasks.Leader(); connected {
				return tasks.StorageError()
			}
			if err := check.refusal.Load(); err != nil {
				return *err
			}
			return errors.New("not connected to a leading JobManager")
		},
		Health: taskManagerHealth(tasks), handOver: tasks.HandOver,
		Dispatch: tasks.Dispatch, Modules: m.cache.Store(), storage: m.storage, RPC: m.address, Close: m.close,
	}, nil
}

// assembleResourceManager makes the ResourceManager of a cluster.
func assembleResourceManager(w Resources) (*Node, error) {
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
	return &Node{
		Run:   func(ctx context.Context) error { return runAll(ctx, m.host, resources) },
		Ready: func(context.Context) error { return resources.Ready() },
		RPC:   m.address, Close: m.close,
	}, nil
}
