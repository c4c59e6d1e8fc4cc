package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/tools/internal/bench/peers/tally"
)

// setup is how both systems are deployed for a set of functions.
type setup int

const (
	oneTask   setup = iota // with state in memory
	clustered              // see cluster.go
	onDisk                 // one task, with memory for a tenth of the state
	skewed                 // oneTask, with many keys in a Zipf distribution
)

const (
	// archiveBytes is the size of a value of the function archive.
	archiveBytes = 640
	// drawsPerKey sizes the repeated block of an input with many keys. Uniform draws reach 98% of them.
	drawsPerKey = 4
	// longTurn multiplies the turns of clustered and onDisk, whose output is less even
	// because of queues and compactions.
	longTurn = 3
)

// stateMemory returns the bytes that each system may use for onDisk state.
func (b *mixBench) stateMemory() int64 {
	return b.keys * int64(len(tally.Key(nil, 0))+archiveBytes) / 10
}

// input returns a function's topic and its number of records. It fills the topic on first use.
func (b *mixBench) input(ctx context.Context, f mixFunction, s setup) (topic string, records int64, err error) {
	topic, next := b.prefix+"-"+f.input, mixInputs[f.input]()
	var fill int64
	block := int64(payments.Block)
	switch s {
	case onDisk:
		topic, next, fill, block = topic+"-spread", spread(next, draw(b.keys, b.keys)), b.keys, drawsPerKey*b.keys
	case skewed:
		topic, next, fill, block = topic+"-zipf", spread(next, drawZipf(b.keys)), b.keys, drawsPerKey*b.keys
	}
	blocks := max(1, b.records/block)
	if f.input == "avro" { // Flink reads it about twice as fast as JSON
		blocks *= 2
	}
	if !b.written[topic] {
		err = b.kafka.Create(ctx, topic)
		if err == nil {
			err = b.kafka.Repeat(ctx, topic, fill, 1, next)
		}
		if err == nil {
			err = b.kafka.Repeat(ctx, topic, block, blocks, next)
		}
		b.written[topic] = err == nil
	}
	return topic, fill + blocks*block, err
}

// drawZipf returns each key once, and then keys in a Zipf distribution.
func drawZipf(keys int64) func() []byte {
	rank, next := payments.Zipf(keys), int64(0)
	return func() []byte {
		next++
		if next <= keys {
			return tally.Key(nil, next-1)
		}
		return tally.Key(nil, int64(rank.Uint64()))
	}
}

// spread gives a stream other keys. It reuses values, because they are slow to generate.
func spread(stream payments.Stream, nextKey func() []byte) payments.Stream {
	values := make([][]byte, 100_000)
	for i := range values {
		_, values[i] = stream()
	}
	i := 0
	return func() (key, value []byte) {
		i++
		return nextKey(), values[i%len(values)]
	}
}

func (b *mixBench) newRunner(system, id, in string, s setup) *runner {
	r := &runner{
		assignment: b.assign(entry{System: system, Delivery: exactlyOnce, Interval: "1000"}, id+"-"+system, in),
		fill:       1, warmUp: b.warmUp, turn: b.turn,
	}
	r.tasks = 1
	switch s {
	case clustered:
		r.tasks, r.turn = clusterHosts*clusterSlots, longTurn*b.turn
	case skewed:
		r.fill = b.keys
	case onDisk:
		r.fill, r.turn = b.keys, longTurn*b.turn
	}
	return r
}

// useFlink makes r run a function on Flink.
func (b *mixBench) useFlink(r *runner, flink *javaSystem, f mixFunction, s setup) {
	flink = flink.with("-Dfunction=" + f.name)
	switch s {
	case oneTask, skewed:
		r.start = flink.start
	case clustered:
		r.start = flink.startCluster
	case onDisk:
		const rocks = "-Dflink.state.backend.rocksdb."
		r.start = flink.with("-Dflink.state.backend.type=rocksdb", "-Dflink.execution.checkpointing.incremental=true",
			fmt.Sprint(rocks, "memory.fixed-per-slot=", b.stateMemory()), rocks+"localdir="+filepath.Join(r.dir, "state", "rocksdb"),
			// The default buffer allocates 8 MB at a time, which would make a small budget flush constantly.
			fmt.Sprint(rocks, "writebuffer.size=", b.stateMemory()/4),
			// With the defaults, every fourth flush recompresses up to 256 MB, which takes most of the CPU.
			fmt.Sprint(rocks, "compaction.level.max-size-level-base=", b.stateMemory()/2),
			fmt.Sprint(rocks, "compaction.level.target-file-size-base=", b.stateMemory()/8), rocks+"compression.per.level=NO_COMPRESSION",
			rocks+"use-bloom-filter=true", rocks+"memory.partitioned-index-filters=true").start
	}
}

// mixJob leaves every setting at its default, except for those of the setup.
const mixJob = `kind: weir.v1/job
spec: {name: %s, %s}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, startupPosition: {type: earliest}, %s topics: [{topic: %s, %s targets: [mix/%s]}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: %s, deliverySemantic: {type: exactly-once}}
`

// useWeir makes r run a function on a Weir binary.
func (b *mixBench) useWeir(r *runner, w *weirSystem, f mixFunction, s setup, variables ...string) {
	var registry, format string
	if f.input == "avro" {
		registry, format = fmt.Sprintf("schemaRegistry: {url: %q},", b.registry), "format: avro,"
	}
	job := func(settings string) string {
		if rules := w.compatibility(); rules != "" {
			settings = rules + ", " + settings
		}
		return fmt.Sprintf(mixJob, r.id, settings, registry, r.in, format, f.name, r.out)
	}
	if s != onDisk { // there, the file first has to collect enough garbage to need cleaning
		r.warmUp /= 10
	}
	if b.profiles != "" {
		r.profiler = &profiler{filepath.Join(b.profiles, f.name+"-"+r.System), map[string]string{}}
	}
	r.start = func(ctx context.Context, a assignment) (process, error) {
		if s == clustered {
			return w.runCluster(ctx, a, job(fmt.Sprint("parallelism: ", a.tasks)), r.profiler)
		}
		env, err := r.profiler.enable("server")
		if err != nil {
			return nil, err
		}
		var settings string
		if s == onDisk {
			settings, env = "state: {backend: disk}", append(env, fmt.Sprintf("WEIR_STATE_MEMORY=%dKiB", b.stateMemory()>>10))
		}
		return w.run(ctx, a.dir, a.id, job(settings), a.brokers, append(env, variables...)...)
	}
}
