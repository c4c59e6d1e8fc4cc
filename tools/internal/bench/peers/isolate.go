package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"syscall"
)

// isolatedTask is a measurement that runs in a child process, in a network namespace with only
// loopback. Restate and Temporal need one, because they can contact the internet.
type isolatedTask struct {
	Temporal         *temporalTask // if set, the other kinds do not run
	Workflows        bool          // otherwise, calls of Restate's counter
	Dir              string
	Weir, Guest      string
	Restate, Handler string
	Seconds, Tasks   int
	Waiting          int64
}

// run performs the task, and decodes its result into result.
func (t isolatedTask) run(ctx context.Context, result any) error {
	self, findErr := os.Executable()
	task, err := json.Marshal(t)
	if err := errors.Join(findErr, err); err != nil {
		return err
	}
	child := exec.CommandContext(ctx, "unshare", "--net", "--map-root-user", "sh", "-c", `ip link set lo up && exec "$0" -isolated`, self)
	child.Stdin, child.Stderr = bytes.NewReader(task), os.Stderr
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) } // so that it stops its servers
	out, err := child.Output()
	if err != nil {
		return fmt.Errorf("measure in a network namespace (needs Linux, unshare and ip): %w", err)
	}
	return json.Unmarshal(out, result)
}

// serveIsolated is the child process of isolatedTask.run.
func serveIsolated(ctx context.Context, log *slog.Logger) (err error) {
	if err := checkIsolated(); err != nil {
		return err
	}
	var t isolatedTask
	if err := json.NewDecoder(os.Stdin).Decode(&t); err != nil {
		return fmt.Errorf("read task: %w", err)
	}
	out := json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr // progress must not mix with the result
	restate := &restateSystem{server: t.Restate, counter: t.Handler}
	var result any
	switch {
	case t.Temporal != nil:
		result, err = measureTemporal(ctx, t)
	case t.Workflows:
		result, err = measureWorkflows(ctx, t, restate)
	default:
		c := contest{seconds: t.Seconds, tasks: t.Tasks, log: log, answer: map[string]answering{restateName: restate}}
		result, err = c.called(ctx, restateName, t.Dir)
	}
	if err != nil {
		return err
	}
	return out.Encode(result)
}

// checkIsolated fails if any interface other than loopback is up.
func checkIsolated() error {
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			return fmt.Errorf("this peer must run in a network namespace with only loopback, but %s is up", i.Name)
		}
	}
	return err
}
