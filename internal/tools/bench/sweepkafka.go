package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/tools/bench/feed"
	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// sweepRecords of a run with a broker take the server some two seconds.
	sweepRecords = 2_000_000
	// sweepKeys is few enough that nearly every record meets a key that is there.
	sweepKeys = 100_000
	// sweepRuns is sweepRounds for runs with a broker, of which each takes ten seconds.
	sweepRuns = 2
	// sharedPartitions is what the functions of a job share, so that their number alone changes.
	sharedPartitions = 64
)

// sweepServer is runs with a broker as a sweep.
func sweepServer(measure func(*bench, context.Context, *topics) (growth, error)) func(*bench, context.Context) error {
	return func(b *bench, ctx context.Context) error {
		k, err := dial(b.kafka)
		if err != nil {
			return err
		}
		defer k.Close()
		if err := errors.Join(k.recreate(ctx, compiled.in()), k.recreate(ctx, compiled.out())); err != nil {
			return err
		}
		others := machine.OthersShare()
		g, err := measure(b, ctx, k)
		if err != nil {
			return err
		}
		g.Taken = b.taken(fmt.Sprintf("%d records of %d bytes, %d keys", min(b.records, sweepRecords), feed.ValueBytes, sweepKeys), others())
		b.addGrowth(g)
		return nil
	}
}

// sweepPartitions gives the same records to topics with more and more partitions, and takes the output in as many.
func (b *bench) sweepPartitions(ctx context.Context, k *topics) (growth, error) {
	g := growth{Name: "partitions", Cause: "partitions of the input, and as many of the output", Cost: cpuPerRecord}
	for _, n := range []int32{1, 4, 16, 64, 256} {
		j := sweepJob(fmt.Sprintf("sweep-partitions-%d", n), "auto", cGuest)
		err := b.sweepPoint(ctx, k, j, n, n, &g, sample{Label: count(float64(n)), Cause: float64(n)})
		if err != nil {
			return g, fmt.Errorf("%d partitions: %w", n, err)
		}
	}
	return g, nil
}

// sweepFunctions gives the same keys to more and more functions of one module, each with a topic of its own.
func (b *bench) sweepFunctions(ctx context.Context, k *topics) (growth, error) {
	g := growth{Name: "functions", Cause: "functions of the job", Cost: cpuPerRecord}
	for _, n := range []int{1, 4, 16, 64} {
		module := fmt.Sprintf("sweep-%d.wasm", n)
		if err := guest.Build(ctx, filepath.Join(b.dir, module), "./internal/tools/bench/guest/sweep", "-ldflags", "-X main.functions="+strconv.Itoa(n)); err != nil {
			return g, err
		}
		j := sweepJob(fmt.Sprintf("sweep-functions-%d", n), "auto", module)
		j.functions = n
		err := b.sweepPoint(ctx, k, j, int32(sharedPartitions/n), feed.Partitions, &g, sample{Label: count(float64(n)), Cause: float64(n)})
		if err != nil {
			return g, fmt.Errorf("%d functions: %w", n, err)
		}
	}
	return g, nil
}

// sweepEpochs drains topics with shorter and shorter epochs.
func (b *bench) sweepEpochs(ctx context.Context, k *topics) (growth, error) {
	g := growth{Name: "interval", Cause: "epochs per second that the interval asks for", Cost: cpuPerRecord}
	for _, interval := range []time.Duration{3 * time.Second, time.Second, 300 * time.Millisecond, 100 * time.Millisecond, 30 * time.Millisecond, 10 * time.Millisecond} {
		j := sweepJob("sweep-interval-"+interval.String(), interval.String(), cGuest)
		err := b.sweepPoint(ctx, k, j, feed.Partitions, feed.Partitions, &g, sample{Label: interval.String(), Cause: 1 / interval.Seconds()})
		if err != nil {
			return g, fmt.Errorf("epochs %v: %w", interval, err)
		}
	}
	return g, nil
}

// compiled is a job without a record. Deployed first, it leaves the compiled module to the job that is measured.
var compiled = sweepJob("sweep-compiled", "auto", "")

func sweepJob(name, interval, guest string) job {
	return job{name: name, parallelism: 1, interval: interval, delivery: "exactly-once", kafka: true, guest: guest}
}

// sweepPoint fills the topics of a job, with so many partitions each, and adds to g what the cheapest drain of them cost.
func (b *bench) sweepPoint(ctx context.Context, k *topics, j job, in, out int32, g *growth, s sample) error {
	records := min(b.records, sweepRecords)
	for i := range max(1, j.functions) {
		if err := k.recreateWith(ctx, j.topic(i), in); err != nil {
			return err
		}
	}
	if err := k.spread(ctx, j, records, uniform(sweepKeys)); err != nil {
		return err
	}
	machine.Quiet(ctx)
	var runs []sample
	for range sweepRuns {
		run := s
		if err := b.drainWhole(ctx, k, j, out, records, &run); err != nil {
			return err
		}
		runs = append(runs, run)
	}
	g.Samples = append(g.Samples, cheapest(runs)...)
	for i := range max(1, j.functions) {
		if err := k.drop(ctx, j.topic(i)); err != nil {
			return err
		}
	}
	return nil
}

// drainWhole runs a job over its full topics in a server of its own, and checks the answers. A run is too short for a steady
// part, and with long epochs has no commits in it: the whole run counts, from the deployment of a module that is compiled.
func (b *bench) drainWhole(ctx context.Context, k *topics, j job, out int32, records int64, found *sample) error {
	if err := k.recreateWith(ctx, j.out(), out); err != nil {
		return err
	}
	if err := os.RemoveAll(b.data(j.name)); err != nil { // the run before has read everything
		return fmt.Errorf("start anew: %w", err)
	}
	s, err := b.server(ctx, j.name)
	if err != nil {
		return err
	}
	defer b.end(s)
	first := compiled
	first.guest = j.guest
	if err := b.deploy(ctx, s, first); err != nil {
		return err
	}
	before, err := machine.Used(s.PID())
	if err != nil {
		return err
	}
	began := time.Now()
	if err := b.deploy(ctx, s, j); err != nil {
		return err
	}
	if _, err := watch(ctx, s.PID(), records, func(ctx context.Context) (int64, error) { return k.Committed(ctx, j.out()) }); err != nil {
		return err
	}
	now, err := scrape(ctx, s)
	if err != nil {
		return err
	}
	epochs := now.sum(completed, `job_name="`+j.name+`"`) / time.Since(began).Seconds()
	// Offsets of commit markers count as progress: only when every record is read back is the run over.
	if err := k.verify(ctx, j.out(), records); err != nil {
		return err
	}
	after, err := machine.Used(s.PID())
	if err != nil {
		return err
	}
	found.Cost = 1e9 * (after.CPU - before.CPU) / float64(records)
	found.Note = fmt.Sprintf("%s epochs/s complete", strconv.FormatFloat(epochs, 'g', 3, 64))
	return k.drop(ctx, j.out())
}

// spread writes n records to the topics that a job reads, each key to one of them, and waits until the broker has them.
func (t *topics) spread(ctx context.Context, j job, n int64, next func() []byte) error {
	sent := feed.NewSent()
	for range n {
		key := next()
		k, err := number(key)
		if err != nil {
			return fmt.Errorf("send load: %w", err)
		}
		topic := j.topic(int(k % uint64(max(1, j.functions))))
		t.Client.Produce(ctx, feed.Record(topic, key, time.Now().UnixNano()), sent.Done)
	}
	return sent.Wait(ctx, t.Client)
}
