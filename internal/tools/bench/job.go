package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/tools/bench/machine"
)

// job is what differs between the jobs of the scenarios.
type job struct {
	name        string // also the namespace: one tenant's function types belong to one job
	parallelism int
	interval    string   // of checkpoints: auto or a duration
	delivery    string   // of the egress
	kafka       bool     // gives the records of topic <name>-in to a function that writes to topic <name>-out
	function    string   // that function, in namespace bench; empty is count
	source      string   // a topic in place of <name>-in, which several jobs read
	functions   int      // so many of them, <function> and <function>-1 and on, each with a topic of its own; 0 is one
	guest       string   // file of the module in the work directory; empty is that of the Go SDK
	backend     string   // of its state; empty is memory
	sleeps      bool     // scales to zero
	http        string   // the http section, as a flow mapping
	env         []string // of its server
}

// The modules of the benchmarks, as prepare leaves them in the work directory.
const (
	goGuest = "guest.wasm" // the functions of the Go SDK
	cGuest  = "count.wasm" // bench/count, bench/pass and bench/hoard, in C and without an SDK
)

// document is the job's module.yaml.
func (j job) document() string {
	text := fmt.Sprintf(`kind: weir.v1/job
spec:
  name: %[1]s
  namespace: %[1]s
  parallelism: %[2]d
  checkpoints: {interval: %[3]s}
  state: {backend: %[4]s}
---
kind: weir.v1/module
spec: {file: guest.wasm}
`, j.name, j.parallelism, j.interval, cmp.Or(j.backend, functions.MemoryState))
	if j.sleeps {
		text = strings.Replace(text, "spec:\n", "spec:\n  autoscale: {min: 0, max: 1, idleAfter: 2s}\n", 1)
	}
	if j.http != "" {
		text = strings.Replace(text, "spec:\n", "spec:\n  http: "+j.http+"\n", 1)
	}
	if j.kafka {
		text += fmt.Sprintf(`---
kind: io.statefun.kafka.v1/ingress
spec:
  id: bench/in
  address: embedded
  consumerGroupId: %[1]s
  topics: [%[3]s]
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, deliverySemantic: {type: %[2]s}, topic: %[1]s-out, topics: [%[1]s-out], compression: none}
`, j.name, j.delivery, strings.Join(j.routes(), ", "))
	}
	return text
}

// routes are the topics that the job reads, each with the function that gets its records.
func (j job) routes() []string {
	var routes []string
	for i := range max(1, j.functions) {
		function := numbered(cmp.Or(j.function, "count"), i)
		routes = append(routes, fmt.Sprintf("{topic: %s, valueType: bench/record, targets: [bench/%s]}", j.topic(i), function))
	}
	return routes
}

// topic is what function i reads.
func (j job) topic(i int) string { return numbered(j.in(), i) }

// numbered is the name of number i of many; the first has none.
func numbered(name string, i int) string {
	if i == 0 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, i)
}

func (j job) in() string  { return cmp.Or(j.source, j.name+"-in") }
func (j job) out() string { return j.name + "-out" }

// data is where the server of that name keeps what it has.
func (b *bench) data(name string) string { return filepath.Join(b.dir, name+".data") }

// path is where invocations of the job's functions go.
func (j job) path(function, key string) string {
	return "/n/" + j.name + "/in/bench/" + function + "/" + key
}

// server starts weir with an empty data directory, without a job.
func (b *bench) server(ctx context.Context, name string, env ...string) (*binary.Server, error) {
	log, err := os.Create(filepath.Join(b.dir, name+".log"))
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	return binary.Start(ctx, binary.Config{Path: b.weir, Data: b.data(name), Kafka: b.kafka, Log: log, Env: env})
}

// fresh starts weir for a job whose topics are empty.
func (b *bench) fresh(ctx context.Context, k *topics, j job) (*binary.Server, error) {
	for _, topic := range []string{j.in(), j.out()} {
		if err := k.recreate(ctx, topic); err != nil {
			return nil, err
		}
	}
	machine.Quiet(ctx)
	return b.server(ctx, j.name, j.env...)
}

// deploy deploys a job and waits until it runs.
func (b *bench) deploy(ctx context.Context, s *binary.Server, j job) error {
	dir := filepath.Join(b.dir, j.name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("write job %s: %w", j.name, err)
	}
	guest, err := os.ReadFile(filepath.Join(b.dir, cmp.Or(j.guest, goGuest)))
	if err != nil {
		return fmt.Errorf("read guest: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "guest.wasm"), guest, 0o644); err != nil {
		return fmt.Errorf("write job %s: %w", j.name, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(j.document()), 0o644); err != nil {
		return fmt.Errorf("write job %s: %w", j.name, err)
	}
	return s.Deploy(ctx, dir, j.name)
}

// end stops a server; what it complains about is logged, because the figures are taken already.
func (b *bench) end(s *binary.Server) {
	if err := s.Stop(); err != nil {
		b.log.Warn("server did not stop", "err", err)
	}
}
