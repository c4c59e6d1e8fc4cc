package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/tools/internal/bench/calls"
)

// temporalSystem has the paths of Temporal's CLI, which includes the development server, and of the
// program in bench/peers/temporal.
type temporalSystem struct{ CLI, Peer string }

// prepareTemporal installs the server, and builds the peer program in cache.
func prepareTemporal(ctx context.Context, cache string) (temporalSystem, error) {
	peer := filepath.Join(cache, "peer-temporal")
	install := exec.CommandContext(ctx, "sh", "tools/install-temporal.sh")
	build := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join(sources, temporalName), "-buildvcs=false", "-o", peer)
	install.Stderr, build.Stderr = os.Stderr, os.Stderr
	cli, err := install.Output()
	if err := errors.Join(err, build.Run()); err != nil {
		return temporalSystem{}, fmt.Errorf("prepare temporal: %w", err)
	}
	return temporalSystem{CLI: strings.TrimSpace(string(cli)), Peer: peer}, nil
}

// versions returns the versions of the server and the SDK.
func (t temporalSystem) versions(ctx context.Context) (string, error) {
	cli, cliErr := exec.CommandContext(ctx, "unshare", "--net", "--map-root-user", t.CLI, "--version").Output()
	sdk, err := exec.CommandContext(ctx, "go", "list", "-C", filepath.Join(sources, temporalName), "-m", "-f", "{{.Version}}", "go.temporal.io/sdk").Output()
	if err := errors.Join(cliErr, err); err != nil {
		return "", fmt.Errorf("read the versions of temporal: %w", err)
	}
	_, rest, _ := strings.Cut(string(cli), "Server ")
	server, _, _ := strings.Cut(rest, ",")
	return "Temporal " + server + ", Go SDK " + strings.Trim(string(sdk), "v\n"), nil
}

// temporalServer is the development server, a worker, and the client that starts runs for the load.
type temporalServer struct {
	server, worker, client *program
	address                string // of the client
}

// start keeps the database in memory, which costs Temporal less than a durable one.
func (t temporalSystem) start(ctx context.Context, dir, service string) (_ *temporalServer, err error) {
	free, err := loopback.Free(2)
	if err := errors.Join(err, checkIsolated()); err != nil {
		return nil, err
	}
	s := &temporalServer{address: free[1]}
	server := exec.Command(t.CLI, "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", port(free[0]),
		"--dynamic-config-value", "system.enableActivityEagerExecution=true",
		"--dynamic-config-value", "matching.numTaskqueueReadPartitions=1",
		"--dynamic-config-value", "matching.numTaskqueueWritePartitions=1")
	if s.server, err = launch(server, filepath.Join(dir, "server.log")); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.stop())
		}
	}()
	err = untilReady(ctx, s.server, func(ctx context.Context) error {
		return exec.CommandContext(ctx, t.CLI, "workflow", "count", "--address", free[0]).Run()
	})
	if err != nil {
		return nil, err
	}
	if s.worker, err = launch(exec.Command(t.Peer, "worker", free[0], service), filepath.Join(dir, "worker.log")); err != nil {
		return nil, err
	}
	if s.client, err = launch(exec.Command(t.Peer, "client", free[0], s.address), filepath.Join(dir, "client.log")); err != nil {
		return nil, err
	}
	return s, untilReady(ctx, s.client, func(ctx context.Context) error {
		_, err := calls.Post(ctx, http.DefaultClient, s.runURL(requestSteps, "ready"), "1")
		return err
	})
}

// untilReady repeats probe until it succeeds, p ends or readyLimit passes.
func untilReady(ctx context.Context, p *program, probe func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for {
		err := probe(ctx)
		if err == nil {
			return nil
		}
		if end := errors.Join(p.ended(), pause(ctx, look)); end != nil {
			return fmt.Errorf("%w; last error: %w", end, err)
		}
	}
}

func (s *temporalServer) runURL(workflow, id string) string {
	return "http://" + s.address + "/" + workflow + "/" + id
}

func (s *temporalServer) pids() []int { return []int{s.server.pid(), s.worker.pid()} }

func (s *temporalServer) stop() error {
	err := s.server.cmd.Process.Kill() // it ignores its input, and has nothing to save
	for _, p := range []*program{s.client, s.worker, s.server} {
		if p != nil {
			err = errors.Join(err, p.stop())
		}
	}
	return err
}
