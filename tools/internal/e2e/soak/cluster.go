package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
)

const jobManagers, taskManagers, brokers = 2, 4, 3

// cluster owns the server processes.
type cluster struct {
	dir      string
	hosts    hosts
	kafka    kafka
	database database
	weir     *binary.Cluster
	nodes    []*node // the JobManagers come first
	admin    client

	heapProfiles bool
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

// start starts all servers. Call close even if it fails.
func (c *cluster) start(ctx context.Context, weir string) error {
	if err := c.hosts.start(ctx); err != nil {
		return err
	}
	// The copy keeps a rebuild from changing the binary during the run.
	program, err := os.ReadFile(weir)
	if err != nil {
		return fmt.Errorf("%w; run make build", err)
	}
	c.admin = client{c, rand.Text() + rand.Text()}
	if err := errors.Join(os.WriteFile(c.path("weir"), program, 0o700), os.WriteFile(c.path("admin-token"), []byte(c.admin.token), 0o600)); err != nil {
		return err
	}
	log.Print("starting PostgreSQL, Kafka and Weir")
	if err := c.database.start(ctx, &c.hosts); err != nil {
		return err
	}
	if err := c.kafka.start(ctx, c.path("kafka"), &c.hosts); err != nil {
		return err
	}
	return c.startWeir(ctx, c.dir)
}

// startWeir starts an installation whose storage is in dir, and kills the previous one.
func (c *cluster) startWeir(ctx context.Context, dir string) (err error) {
	if err := c.weir.Close(); err != nil {
		return err
	}
	c.nodes = nil
	// The profiler's own memory grows with each new stack that it samples, so it is usually off.
	profileRate := 0
	if c.heapProfiles {
		profileRate = 2048 // bytes
	}
	c.weir, err = binary.StartCluster(ctx, binary.ClusterConfig{
		Path: c.path("weir"), Dir: dir, Kafka: strings.Join(c.kafka.seeds, ","), Election: "kafka",
		JobManagers: jobManagers, TaskManagers: taskManagers, Slots: 6, Customize: c.addNode,
		Env: []string{fmt.Sprint("GODEBUG=memprofilerate=", profileRate)},
	})
	if err != nil {
		c.nodes = nil // none of them runs
		return err
	}
	for i, s := range c.weir.Servers() {
		c.nodes[i].server = s
	}
	return c.awaitReady(ctx)
}

// addNode gives a process its host, profiling and authentication.
func (c *cluster) addNode(m *binary.Member) error {
	h, host := &c.hosts, c.hosts.nodes[len(c.nodes)]
	control, dataPlane, pprof := h.address(host, controlPort), h.address(host, dataPort), h.address(host, pprofPort)
	m.RPC, m.Advertised, m.Begin = h.address(host, serverPort), h.address(host, frontPort), host.Begin
	m.Listen, m.Up = []string{control, dataPlane}, "/healthz"
	m.Verb = append(m.Verb, "--pprof", pprof, "--untrusted-tenants=strict")
	if m.Role == binary.JobManager {
		m.Verb = append(m.Verb, "--admin-token-file", c.path("admin-token"), "--audit-retention", "2m", "--backup-storage", c.path("backups"))
		m.Verb = append(m.Verb, backupFlags...)
		dataPlane = control
	} else {
		m.Verb = append(m.Verb, "--authenticate")
	}
	c.nodes = append(c.nodes, &node{
		process: process{name: m.Role.Name(m.Index)}, data: m.Data, host: host,
		control: "http://" + control, dataPlane: "http://" + dataPlane, pprof: "http://" + pprof + "/debug/pprof/",
	})
	return nil
}

// roles waits until exactly one JobManager leads.
func (c *cluster) roles(ctx context.Context) (leader, standby *node, err error) {
	err = eventually(ctx, func() error {
		leader, standby = c.nodes[0], c.nodes[1]
		first, second := leader.ready(ctx), standby.ready(ctx)
		if (first == nil) == (second == nil) {
			return fmt.Errorf("want one ready JobManager, got errors %v and %v", first, second)
		}
		if second == nil {
			leader, standby = standby, leader
		}
		return nil
	})
	return leader, standby, err
}

func (c *cluster) awaitReady(ctx context.Context) error {
	for _, n := range c.nodes[jobManagers:] {
		if err := eventually(ctx, func() error { return n.ready(ctx) }); err != nil {
			return err
		}
	}
	_, _, err := c.roles(ctx)
	return err
}

// checkProcesses reports unplanned exits and panics.
func (c *cluster) checkProcesses(context.Context) error {
	errs := []error{c.database.checkAlive()}
	for _, b := range c.kafka.brokers {
		errs = append(errs, b.checkAlive())
	}
	for _, n := range c.nodes {
		errs = append(errs, n.checkAlive(), n.scanLog())
	}
	return errors.Join(errs...)
}

func (c *cluster) close() error {
	return errors.Join(c.weir.Close(), c.kafka.close(), c.database.close(), c.hosts.close())
}
