package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/tools/internal/bench/calls"
	"github.com/weir-run/weir/tools/internal/bench/restate"
)

const (
	restateName = "restate"
	// readyLimit is how long Restate and its function may take until a call is answered: seconds, and more on a busy machine.
	readyLimit = time.Minute
)

// restateSystem is Restate with the defaults that it is shipped with, as one node, and its counter in a process of its own.
type restateSystem struct {
	cache string // of what was fetched and built, shared by all runs of a machine

	server, counter string // programs
}

func (r *restateSystem) prepare(ctx context.Context) (string, error) {
	programs := restate.Programs{Cache: r.cache}
	version, err := programs.Prepare(ctx)
	r.server, r.counter = programs.Server, programs.Counter
	return version, err
}

// restateServer is the server and the process of its counter.
type restateServer struct {
	*program
	counter        *program
	ingress, admin string
}

func (r *restateSystem) serve(ctx context.Context, dir string, _ int) (callee, error) {
	return r.start(ctx, dir)
}

// start passes args to the function's process, after its address.
func (r *restateSystem) start(ctx context.Context, dir string, args ...string) (*restateServer, error) {
	if err := checkIsolated(); err != nil {
		return nil, err
	}
	free, err := loopback.Free(4)
	if err != nil {
		return nil, err
	}
	function := free[3]
	s := &restateServer{ingress: "http://" + free[1], admin: "http://" + free[2]}
	if s.counter, err = launch(exec.Command(r.counter, append([]string{function}, args...)...), filepath.Join(dir, "counter.log")); err != nil {
		return nil, err
	}
	server := exec.Command(r.server, "--no-logo", "--base-dir", filepath.Join(dir, "data"), "--node-name", "peer")
	server.Env = append(without(os.Environ(), "RESTATE_"), "RESTATE_DISABLE_TELEMETRY=true", "DO_NOT_TRACK=1",
		"RESTATE_BIND_IP=127.0.0.1", "RESTATE_ADVERTISED_HOST=127.0.0.1", "RESTATE_LISTEN_MODE=tcp",
		"RESTATE_BIND_PORT="+port(free[0]), "RESTATE_INGRESS__BIND_PORT="+port(free[1]), "RESTATE_ADMIN__BIND_PORT="+port(free[2]))
	if s.program, err = launch(server, filepath.Join(dir, "log")); err != nil {
		return nil, errors.Join(err, s.counter.stop())
	}
	if err := s.ready(ctx, "http://"+function); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

// without leaves out the variables that begin so: a figure is of known settings.
func without(environment []string, prefix string) []string {
	var kept []string
	for _, variable := range environment {
		if !strings.HasPrefix(variable, prefix) {
			kept = append(kept, variable)
		}
	}
	return kept
}

// ready registers the function and waits until it answers.
func (s *restateServer) ready(ctx context.Context, function string) error {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	registration, err := json.Marshal(map[string]string{"uri": function})
	if err != nil {
		return err
	}
	for _, request := range []struct{ url, body string }{{s.admin + "/deployments", string(registration)}, {s.url("ready"), "0"}} {
		for {
			_, err := calls.Post(ctx, http.DefaultClient, request.url, request.body)
			if err == nil {
				break
			}
			if end := errors.Join(s.ended(), pause(ctx, look)); end != nil {
				return fmt.Errorf("%w; last answer: %w", end, err)
			}
		}
	}
	return nil
}

func (s *restateServer) url(key string) string { return s.ingress + "/KeyedCounter/" + key + "/add" }

func (s *restateServer) pids() []int { return []int{s.program.pid(), s.counter.pid()} }

func (s *restateServer) ended() error { return errors.Join(s.program.ended(), s.counter.ended()) }

// stop asks the server first, which does not look at its input.
func (s *restateServer) stop() error {
	err := s.cmd.Process.Signal(syscall.SIGTERM)
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	return errors.Join(err, s.program.stop(), s.counter.stop())
}

// port is the port of a host:port.
func port(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
