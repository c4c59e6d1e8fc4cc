package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

const jobManagers, taskManagers, brokers = 2, 4, 3

// Ports are offsets from -port. Its default is below the ports that other tests and outgoing
// connections choose from, so a killed process gets its ports back.
const (
	portsPerNode = 4 // RPC, control, data plane and pprof
	kafkaPort    = (jobManagers + taskManagers) * portsPerNode
	postgresPort = kafkaPort + brokers*kafkabroker.PortsPerBroker
	portCount    = postgresPort + 1
)

// cluster owns the server processes.
type cluster struct {
	dir      string
	port     int
	kafka    kafka
	database database
	nodes    []*node // the JobManagers come first
	admin    client
}

func (c *cluster) path(name string) string   { return filepath.Join(c.dir, name) }
func (c *cluster) address(offset int) string { return fmt.Sprint("127.0.0.1:", c.port+offset) }

// start starts all servers. Call close even if it fails.
func (c *cluster) start(ctx context.Context, weir string) error {
	for offset := range portCount {
		l, err := net.Listen("tcp", c.address(offset))
		if err != nil {
			return fmt.Errorf("%w; choose other ports with -port", err)
		}
		l.Close() // it was never used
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
	if err := c.database.start(ctx, c.address(postgresPort)); err != nil {
		return err
	}
	if err := c.kafka.start(ctx, c.path("kafka"), c.port+kafkaPort); err != nil {
		return err
	}
	joinToken := rand.Text()
	for i := range jobManagers + taskManagers {
		if err := c.startNode(ctx, i, joinToken); err != nil {
			return err
		}
	}
	return c.awaitReady(ctx)
}

func (c *cluster) startNode(ctx context.Context, i int, joinToken string) error {
	name := fmt.Sprint("jm", i+1)
	verb := []string{"jobmanager", "--high-availability", "kafka", "--admin-token-file", c.path("admin-token"), "--audit-retention", "2m"}
	if i >= jobManagers {
		name = fmt.Sprint("tm", i-jobManagers+1)
		verb = []string{"taskmanager", "--name", name, "--slots", "4", "--authenticate", "--jobmanager", c.address(0) + "," + c.address(portsPerNode)}
	}
	output, err := os.OpenFile(c.path(name+".log"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	// The heap profile grows with each new stack that it samples, and so does the memory to print it.
	debug := cmp.Or(os.Getenv("GODEBUG"), "memprofilerate=0")
	port := i * portsPerNode
	s, err := binary.Start(ctx, binary.Config{
		Path: c.path("weir"), Data: c.path(name), Kafka: strings.Join(c.kafka.seeds, ","), Log: output, Up: "/healthz",
		Verb:   append(verb, "--checkpoint-storage", c.path("storage"), "--rpc", c.address(port), "--pprof", c.address(port+3)),
		Listen: []string{c.address(port + 1), c.address(port + 2)}, Env: []string{"WEIR_JOIN_TOKEN=" + joinToken, "GODEBUG=" + debug},
	})
	if err != nil {
		return errors.Join(fmt.Errorf("start %s: %w", name, err), output.Close())
	}
	n := &node{
		process: process{name: name, server: s}, data: c.path(name), log: output,
		control: s.URL, dataPlane: s.DataPlane, pprof: "http://" + c.address(port+3) + "/debug/pprof/",
	}
	if i < jobManagers {
		n.dataPlane = n.control
	}
	c.nodes = append(c.nodes, n)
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
	var errs []error
	for _, n := range slices.Backward(c.nodes) {
		errs = append(errs, n.server.Kill(), n.log.Close())
	}
	return errors.Join(append(errs, c.kafka.close(), c.database.close())...)
}
