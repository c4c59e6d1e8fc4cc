package runtimetest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// jobManagers are names of addresses: TaskManagers look there for JobManagers, which get a port when they start.
var jobManagers = [2]string{"even:0", "odd:0"}

// resourceManager is where a ResourceManager in a process of its own is looked for.
const resourceManager = "resources:0"

// dial reaches a process, be its address one of jobManagers, or resourceManager.
func (c *Cluster) dial(ctx context.Context, address string) (net.Conn, error) {
	if address == resourceManager {
		at := c.resourcesAt.Load()
		if at == nil {
			return nil, errors.New("no ResourceManager is there")
		}
		address = *at
	}
	if at := slices.Index(jobManagers[:], address); at >= 0 {
		port := c.jobsAt[at].Load()
		if port == nil {
			return nil, errors.New("no JobManager was there yet")
		}
		address = *port
	}
	if listener, ok := c.pipes.Load(address); ok {
		return listener.(*loopback.Memory).Dial()
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// token is what the processes of a test share.
const token = "a token for tests that is long enough"

// startProcesses runs the roles as processes would: each TaskManager, and the other two roles, with a part of the network of
// their own, over TCP.
func (c *Cluster) startProcesses(ctx context.Context, jobs jobmanager.Config, tasks taskmanager.Config, log *slog.Logger) {
	c.lead = func() {
		jobs.Reconcile = c.Reconcile
		c.startJobManager(ctx, jobs, log)
	}
	if c.Apart {
		jobs.Resources, tasks.Resources = runtime.ResourceManager, runtime.ResourceManager
		c.StartResources = func() { c.startResources(ctx, log) }
		c.StartResources()
	}
	c.lead()
	c.Tasks, c.Others, c.ends = nil, nil, nil
	c.add = func() { c.startTaskManager(ctx, tasks, log) }
	for range c.Processes {
		c.add()
	}
	c.t.Cleanup(c.Crash)
}

// AwaitTaskManagers is like Ready, and also waits until the initial TaskManagers have registered. One
// that registers after a deployment causes a rebalance.
func (c *Cluster) AwaitTaskManagers() {
	for c.Ready(); c.t.Context().Err() == nil; time.Sleep(10 * time.Millisecond) {
		if registered, _ := c.Jobs.TaskManagers(c.t.Context()); len(registered) >= c.Processes {
			return
		}
	}
}

// Add starts one more TaskManager.
func (c *Cluster) Add() { c.add() }

func (c *Cluster) startTaskManager(ctx context.Context, config taskmanager.Config, log *slog.Logger) {
	name := fmt.Sprintf("taskmanager-%d", len(c.ends)+1)
	config.Host, config.Address = c.host(log, name, append(c.seeds(), jobManagers[:]...)...)
	if c.ConfigureEach != nil {
		c.ConfigureEach(len(c.ends), &config)
	}
	m := taskmanager.New(config.Host.Join(name), config)
	if c.Tasks == nil {
		c.Tasks = m
	} else {
		c.Others = append(c.Others, m)
	}
	life, end := context.WithCancel(ctx)
	c.ends = append(c.ends, end)
	c.done.Go(func() { c.report(config.Host.Run(life)) })
	c.done.Go(func() { c.report(m.Run(life)) })
}

// startJobManager runs a JobManager that leads.
func (c *Cluster) startJobManager(ctx context.Context, jobs jobmanager.Config, log *slog.Logger) {
	number := c.number.Add(1)
	at := number % 2
	jobs.Superseded = func(context.Context) (bool, error) {
		if c.Superseded != nil {
			return c.Superseded(number), nil
		}
		return number < c.number.Load(), nil
	}
	front, address := c.host(log, fmt.Sprintf("jobmanager-%d", number), c.seeds()...)
	c.jobsAt[at].Store(&address)
	roles := []func(context.Context) error{front.Run}
	if !c.Apart {
		resources := resourcemanager.New(front.Join(runtime.LeaderName(runtime.ResourceManager, number)), resourcemanager.Config{Log: log, Settle: c.Settle, Fleet: c.Fleet})
		roles = append(roles, resources.Run)
	}
	c.Jobs = jobmanager.New(front.Join(runtime.LeaderName(runtime.JobManager, number)), jobs)
	c.endJobs[at] = c.process(ctx, append(roles, c.Jobs.Run)...)
}

// process runs what is in one process, and returns what ends it.
func (c *Cluster) process(ctx context.Context, roles ...func(context.Context) error) func() {
	life, end := context.WithCancel(ctx)
	var ended sync.WaitGroup
	for _, role := range roles {
		c.done.Add(1)
		ended.Go(func() { defer c.done.Done(); c.report(role(life)) })
	}
	return func() { end(); ended.Wait() }
}

// seeds are those whom every process looks for beside JobManagers.
func (c *Cluster) seeds() []string {
	if c.Apart {
		return []string{resourceManager}
	}
	return nil
}

// startResources runs a ResourceManager in a process of its own.
func (c *Cluster) startResources(ctx context.Context, log *slog.Logger) {
	host, address := c.host(log, runtime.ResourceManager)
	manager := resourcemanager.New(host.Join(runtime.ResourceManager), resourcemanager.Config{Log: log, Settle: c.Settle, Fleet: c.Fleet})
	c.resourcesAt.Store(&address)
	c.EndResources = c.process(ctx, host.Run, manager.Run)
}

// EndJobManager ends the process with the JobManager that leads.
func (c *Cluster) EndJobManager() { c.endJobs[c.number.Load()%2]() }

// Lead starts a JobManager that leads from then on. The one before may go on, and not know of it; the one before that ends.
func (c *Cluster) Lead() {
	if number := c.number.Load(); number > 1 {
		c.endJobs[(number+1)%2]()
	}
	c.lead()
}

// Drain ends one TaskManager of several, numbered from 0, as SIGTERM does.
func (c *Cluster) Drain(taskManager int) {
	m := append([]*taskmanager.Manager{c.Tasks}, c.Others...)[taskManager]
	m.HandOver(c.t.Context())
	c.report(m.Drain(c.t.Context()))
	c.End(taskManager)
}

// End ends one TaskManager of several, numbered from 0.
func (c *Cluster) End(taskManager int) { c.ends[taskManager]() }

func (c *Cluster) listen(name string) (listener net.Listener, address string) {
	if c.Piped {
		listener, address = loopback.Listen(), name+":1"
		c.pipes.Store(address, listener)
		return listener, address
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		c.t.Fatal(err)
	}
	return listener, listener.Addr().String()
}

func (c *Cluster) host(log *slog.Logger, name string, seeds ...string) (*wire.Host, string) {
	listener, address := c.listen(name)
	host, err := runtime.Remote(runtime.HostConfig{
		Cluster: "test", Role: "test", Name: name, Address: address, Seeds: seeds, Listener: listener, Token: token, Log: log.With("process", name), Dial: c.dial,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return host, address
}
