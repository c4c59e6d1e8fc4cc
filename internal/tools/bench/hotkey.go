package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// skewWarm is load ahead of what is timed, in which the consumer connects. The drains of the same scenario have warmed the broker.
	skewWarm = time.Second
	// skewTime is what is timed at a time: a million records or so.
	skewTime = 4 * time.Second
	// skewRounds is how often both loads run, by turns. One stall of the machine decides a 99th percentile, so the best and the median are told.
	skewRounds = 5
)

// hotkey drains topics whose keys are skewed, and then measures what a hot key does to the latency of the others, at half of the
// rate of the slowest drain. A key is in one partition, so a skewed topic has one that is longer than the rest.
func (b *bench) hotkey(ctx context.Context) error {
	most := math.Inf(1) // records a second
	for _, run := range []struct {
		name, text string
		next       func() []byte
	}{
		{"none", "even load", uniform(b.keys)},
		{"one", "one key", same},
		{"zipf", fmt.Sprintf("zipf %v", zipfExponent), zipf(b.keys)},
	} {
		j := job{name: "skew-" + run.name, parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true}
		found, err := b.fillAndDrain(ctx, j, run.next)
		if err != nil {
			return fmt.Errorf("%s: %w", run.text, err)
		}
		b.add("skew: records per CPU-second of weir, exactly-once, "+run.text, found.perCPU, "1/s", "")
		b.add("skew: records per second, exactly-once, "+run.text, found.perSecond, "1/s", "")
		most = min(most, found.perSecond)
	}
	half := int64(most / 2)
	even, beside, err := b.besideHot(ctx, half)
	if err != nil {
		return err
	}
	for _, run := range []struct {
		name  string
		place int
	}{{"best", 0}, {"median", skewRounds / 2}} {
		of := fmt.Sprintf("%s of %d runs", run.name, skewRounds)
		name := fmt.Sprintf("skew: latency at %d records/s, exactly-once, %s, ", half, of)
		b.add(name+"even load, p99", even[run.place], "ms", "")
		b.add(fmt.Sprintf("%sother keys beside one with %d %% of the load, p99", name, 10*hotPart), beside[run.place], "ms", "")
		b.add("skew: p99 of other keys beside a hot one against that of even load, "+of, beside[run.place]/even[run.place], "", "<= 2")
	}
	return nil
}

// besideHot gives one job even load and load with a hot key by turns. It returns the 99th percentiles of the latency of all keys but the
// hot one, in ms, the lowest first.
func (b *bench) besideHot(ctx context.Context, rate int64) (even, beside []float64, err error) {
	k, err := dial(b.kafka)
	if err != nil {
		return nil, nil, err
	}
	defer k.Close()
	j := job{name: "skew", parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true}
	s, err := b.fresh(ctx, k, j)
	if err != nil {
		return nil, nil, err
	}
	defer b.end(s)
	if err := b.deploy(ctx, s, j); err != nil {
		return nil, nil, err
	}
	one := string(same())
	other := func(key []byte) bool { return string(key) != one }
	var p99 [2][]float64
	var pairs []uint64
	keys := [2]func() []byte{uniform(b.keys), hot(b.keys)}
	for range skewRounds {
		for i, next := range keys {
			machine.Quiet(ctx)
			found, err := newLoad(demand{rate: rate, warm: skewWarm, measured: skewTime, next: next, counts: other}, s, k, j.in(), j.out()).run(ctx, nil)
			if err != nil {
				return nil, nil, fmt.Errorf("%d records/s: %w", rate, err)
			}
			p99[i], pairs = append(p99[i], found.quantile(0.99)), append(pairs, found.pairs...)
		}
	}
	b.log.Info("p99 by round, ms", "even", p99[0], "hot", p99[1])
	slices.Sort(p99[0])
	slices.Sort(p99[1])
	return p99[0], p99[1], errors.Join(exact(pairs, true), k.drop(ctx, j.in(), j.out()))
}
