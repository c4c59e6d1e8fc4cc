package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions/wasm"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// member is what the processes of a cluster have in common.
type member struct {
	storage checkpoint.Storage
	engine  *wasm.Engine
	cache   *moduleCache
	modules *deploy.Modules
	rpc     net.Listener
	host    *roles.Host // the part of the network that is in this process
	address string      // where the others reach it

	closeStorage func() error
}

// openMember opens what a process of a cluster works with.
func openMember(ctx context.Context, w *wiring) (_ *member, err error) {
	m := &member{}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.close())
		}
	}()
	if m.storage, m.closeStorage, err = openStorage(ctx, w); err != nil {
		return nil, err
	}
	if m.engine, err = wasm.New(wasm.Config{CacheDir: filepath.Join(w.Config.Data, cacheFolder), Log: w.Log}); err != nil {
		return nil, err
	}
	m.cache = newModuleCache(m.engine, false, w.Log)
	if m.modules, err = deploy.OpenModules(filepath.Join(w.Config.Data, moduleFolder), m.cache.prepare); err != nil {
		return nil, err
	}
	m.modules.Share(m.storage)
	if err := m.modules.AlsoSweep(m.engine.Sweep); err != nil {
		return nil, err
	}
	m.cache.read = m.modules.Get
	if m.rpc, err = net.Listen("tcp", w.Config.member.rpc); err != nil {
		return nil, portFailure(err, w.Config.member.rpc, "--"+keyRPC)
	}
	if m.address, err = w.Config.member.advertised(m.rpc.Addr()); err != nil {
		return nil, err
	}
	return m, nil
}

// join makes the host of this process under a name.
func (m *member) join(w *wiring, name string) error {
	c := &w.Config.member
	token, err := w.Secrets(c.token)
	if err != nil {
		return fmt.Errorf("configuration: %s: %w", keyJoinToken, err)
	}
	m.host, err = roles.Remote(roles.HostConfig{
		Cluster: c.id, Role: c.role, Name: name, Address: m.address, Seeds: c.seeds(), Listener: m.rpc,
		TLS: c.tls(), Token: roles.Token(token), Log: w.Log,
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
		errs = append(errs, m.cache.close())
	}
	if m.engine != nil {
		errs = append(errs, m.engine.Close())
	}
	if m.storage != nil {
		errs = append(errs, m.closeStorage())
	}
	return errors.Join(errs...)
}

// wireTaskManager makes a TaskManager of a cluster.
func wireTaskManager(ctx context.Context, w wiring) (*node, error) {
	m, err := openMember(ctx, &w)
	if err != nil {
		return nil, err
	}
	if err := m.join(&w, w.Config.member.name); err != nil {
		return nil, errors.Join(err, m.close())
	}
	load := m.cache.load
	if w.Config.PProf != "" {
		load = profiled(load)
	}
	space, err := openSpace(&w)
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	a := &adapters{wiring: w, space: space}
	tasks := taskmanager.New(m.host.Join(w.Config.member.name), taskmanager.Config{
		Slots: w.Config.Slots, Storage: m.storage, Log: w.Log,
		State: a.state, Ingress: a.ingress, Egress: a.egress, Reach: a.reach, Watch: a.watch, Modules: load,
		Host: m.host, Address: m.address, Labels: w.Config.member.labels, Offers: w.Config.member.offered(1),
		Resources: w.Config.member.resourceEndpoint(), Hung: func() { w.Exit(exitFailed) },
		Meter: w.Telemetry.meter, Tracing: w.Telemetry.tracing, Rested: freeMemory,
	})
	return &node{
		Run: func(ctx context.Context) error {
			return runRoles(ctx, tasks, m.host, space, evictor{m.cache, m.modules})
		},
		Ready: func(context.Context) error {
			if _, connected := tasks.Leader(); !connected {
				return errors.New("there is no connection with a JobManager that leads")
			}
			return nil
		},
		Dispatch: tasks.Dispatch, Modules: m.modules, RPC: m.address, Close: m.close,
	}, nil
}
