package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/tools/internal/bench/machine"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

// guestInC is the same counter as the one in Go, without an SDK: what a call costs beside the guest.
const guestInC = "tools/internal/bench/guest/c/count.wasm"

// weirSystem is the built weir, with the guest of the other benchmarks: the counter as the Go SDK writes it, built by the
// standard compiler, or as a module that is there.
type weirSystem struct {
	binary   string
	dir      string
	module   string // empty: the one in Go
	backend  string // of state; empty: memory
	baseline bool   // the binary may be an older release
}

// compatibility returns the job's setting for the newest rules. A baseline may not know it.
func (w *weirSystem) compatibility() string {
	if w.baseline {
		return ""
	}
	return "compatibility: " + functions.Release070
}

func (w *weirSystem) guest() string {
	if w.module != "" {
		return w.module
	}
	return filepath.Join(w.dir, "guest.wasm")
}

func (w *weirSystem) prepare(ctx context.Context) (string, error) {
	if w.module == "" {
		if err := guest.Build(ctx, w.guest(), "./tools/internal/bench/guest"); err != nil {
			return "", err
		}
	}
	if _, err := os.Stat(w.binary); err != nil {
		return "", fmt.Errorf("find weir: %w; run make build", err)
	}
	return page.Version(), nil
}

// weirJob is a module.yaml with everything at its default that the contest does not set for all systems.
const weirJob = `kind: weir.v1/job
spec:
  name: %[1]s
  namespace: %[1]s
  parallelism: %[2]d
  checkpoints: {interval: %[3]s}
  state: {backend: %[4]s}
---
kind: weir.v1/module
spec: {file: guest.wasm}
`

// weirTopics is the part of a module.yaml that reads one topic and writes another.
const weirTopics = `---
kind: io.statefun.kafka.v1/ingress
spec:
  id: bench/in
  address: embedded
  consumerGroupId: %[1]s
  topics: [{topic: %[2]s, valueType: bench/record, targets: [bench/%[5]s]}]
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, deliverySemantic: {type: %[4]s}, topic: %[3]s, topics: [%[3]s], compression: none}
`

func (w *weirSystem) start(ctx context.Context, a assignment) (process, error) {
	interval := a.Interval
	if interval != auto {
		interval += "ms"
	}
	function, env := "count", []string(nil)
	if a.large > 0 {
		function, env = "keep", []string{fmt.Sprintf("WEIR_STATE_MEMORY=%dKiB", a.large/weirShare>>10)}
	}
	job := fmt.Sprintf(weirJob, a.id, a.tasks, interval, cmp.Or(w.backend, functions.MemoryState)) + fmt.Sprintf(weirTopics, a.id, a.in, a.out, a.Delivery, function)
	return w.run(ctx, a.dir, a.id, job, a.brokers, env...)
}

// callJob is the job that answers calls, and its namespace.
const callJob = "calls"

func (w *weirSystem) serve(ctx context.Context, dir string, tasks int) (callee, error) {
	return w.run(ctx, dir, callJob, fmt.Sprintf(weirJob, callJob, tasks, auto, functions.MemoryState), "")
}

// run starts weir with one job. Without a broker it has none.
func (w *weirSystem) run(ctx context.Context, dir, name, job, brokers string, env ...string) (*weirProcess, error) {
	if err := w.writeJob(dir, job); err != nil {
		return nil, err
	}
	return startWeir(ctx, dir, binary.Config{Path: w.binary, Kafka: brokers, Env: env}, func(s *binary.Server) error {
		return s.Deploy(ctx, dir, name)
	})
}

// writeJob writes the guest and a module.yaml to dir.
func (w *weirSystem) writeJob(dir, job string) error {
	guest, err := os.ReadFile(w.guest())
	if err != nil {
		return fmt.Errorf("read guest: %w", err)
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "guest.wasm"), guest, 0o644), os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(job), 0o644))
}

// startWeir starts a server with its data and log in dir, and stops it again if deploy fails.
func startWeir(ctx context.Context, dir string, cfg binary.Config, deploy func(*binary.Server) error) (*weirProcess, error) {
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	cfg.Data, cfg.Log = filepath.Join(dir, "data"), log
	server, err := binary.Start(ctx, cfg)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w; see %s", err, log.Name()), log.Close())
	}
	p := &weirProcess{server, log}
	if err := deploy(server); err != nil {
		return nil, errors.Join(fmt.Errorf("%w; see %s", err, log.Name()), p.stop())
	}
	return p, nil
}

type weirProcess struct {
	server *binary.Server
	log    *os.File
}

func (p *weirProcess) pid() int { return p.server.PID() }

func (p *weirProcess) pids() []int { return append([]int{p.pid()}, machine.Workers(p.pid())...) }

func (p *weirProcess) url(key string) string {
	return p.server.DataPlane + "/n/" + callJob + "/in/bench/hit/" + key
}

func (p *weirProcess) ended() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond) // it asks, and does not wait
	defer cancel()
	state, err := p.server.Wait(ctx)
	if err != nil {
		return nil
	}
	return fmt.Errorf("weir ended by itself: %v; see %s", state, p.log.Name())
}

func (p *weirProcess) stop() error {
	err := p.server.Stop()
	return errors.Join(err, p.log.Close())
}
