package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

// Each job is a worker with a Durable Object class, whose state is in SQLite. One more worker
// routes requests by the first segment of their path.
const (
	workerdConfig = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  sockets = [(name = "http", address = %q, http = (), service = "router")],
  services = [
    (name = "internet", network = (allow = [])),
    (name = "disk", disk = (path = %q, writable = true)),
    (name = "router", worker = (compatibilityDate = "2026-01-01", modules = [(name = "main", esModule = %q)], bindings = [%s])),
%s]);
`
	workerdJob = `(name = "job%d", worker = (compatibilityDate = "2026-01-01", modules = [(name = "main", esModule = %q)],
  bindings = [(name = "counters", durableObjectNamespace = "Counter")], durableObjectStorage = (localDisk = "disk"),
  durableObjectNamespaces = [(className = "Counter", uniqueKey = "job%[1]d", enableSql = true)])),
`
	workerdRouter  = `export default { fetch: (request, env) => env[new URL(request.url).pathname.split("/")[1]].fetch(request) };`
	workerdCounter = `export class Counter {
  constructor(state) { this.storage = state.storage; }
  async fetch(request) {
    const add = Number(await request.text());
    const sum = ((await this.storage.get("total")) ?? %d) + add;
    await this.storage.put("total", sum);
    return new Response(String(sum));
  }
}
export default { fetch: (request, env) => env.counters.get(env.counters.idFromName(new URL(request.url).pathname)).fetch(request) };`
)

// measureWorkerd runs the counters on workerd.
func (b *bench) measureWorkerd(ctx context.Context) (cost footprint, err error) {
	w, err := installWorkerd(ctx, filepath.Join(b.dir, "workerd"))
	if err != nil {
		return cost, err
	}
	version, err := exec.CommandContext(ctx, w.program, "--version").Output()
	if err != nil {
		return cost, err
	}
	first, _, _ := strings.Cut(string(version), "\n")
	b.run.Versions += ", " + first
	jobs := make([]*job, b.jobs)
	for i := range jobs {
		jobs[i] = &job{number: i, url: fmt.Sprintf("http://%s/job%d/", w.address, i)}
	}
	var full float64
	var cpu time.Duration
	err = errors.Join(
		w.serve(ctx, jobs, func(pid int) (err error) {
			if err = sleep(ctx, settleTime); err == nil {
				full, err = machine.Footprint(pid)
			}
			return err
		}),
		w.serve(ctx, jobs, func(pid int) (err error) {
			cpu, err = machine.ExactCPU(pid)
			return err
		}))
	return footprint{mib: full / (1 << 20) / float64(b.jobs), restartCPU: milliseconds(cpu) / float64(b.jobs)}, err
}

type workerd struct{ program, dir, address string }

func installWorkerd(ctx context.Context, dir string) (*workerd, error) {
	if err := errors.Join(os.CopyFS(dir, os.DirFS("bench/peers/workerd")), os.Mkdir(filepath.Join(dir, "data"), 0o755)); err != nil {
		return nil, err
	}
	if output, err := exec.CommandContext(ctx, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix", dir).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("npm: %w: %s", err, output)
	}
	programs, _ := filepath.Glob(filepath.Join(dir, "node_modules/@cloudflare/workerd-*/bin/workerd"))
	if len(programs) != 1 {
		return nil, fmt.Errorf("npm installed %d builds of workerd in %s, want 1", len(programs), dir)
	}
	free, err := loopback.Free(1)
	if err != nil {
		return nil, err
	}
	return &workerd{program: programs[0], dir: dir, address: free[0]}, nil
}

// serve starts workerd with the jobs, calls each, measures, and kills it.
func (w *workerd) serve(ctx context.Context, jobs []*job, measure func(pid int) error) error {
	var bindings, services strings.Builder
	for _, j := range jobs {
		fmt.Fprintf(&bindings, `(name = "job%d", service = "job%[1]d"),`, j.number)
		fmt.Fprintf(&services, workerdJob, j.number, fmt.Sprintf(workerdCounter, j.number))
	}
	file := filepath.Join(w.dir, "config.capnp")
	config := fmt.Sprintf(workerdConfig, w.address, filepath.Join(w.dir, "data"), workerdRouter, &bindings, &services)
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, w.program, "serve", file)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // reports the kill
	}()
	err := retry(ctx, 100*time.Millisecond, func() error {
		connection, err := net.Dial("tcp", w.address)
		if err == nil {
			err = connection.Close()
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := callAll(ctx, jobs); err != nil {
		return err
	}
	return measure(cmd.Process.Pid)
}
