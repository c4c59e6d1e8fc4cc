package main

import (
	"context"
	"fmt"
	"math"
	"time"
)

const (
	// skewWarm is load ahead of what is timed, in which keys come to be there. The drains of the same scenario have warmed the broker.
	skewWarm = 5 * time.Second
	// skewTime bounds what is timed: some millions of records.
	skewTime = 10 * time.Second
	// skewRounds is how often both loads run, by turns. The best of each counts: one stall of the machine decides a 99th percentile.
	skewRounds = 3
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
	half, even, beside := int64(most/2), math.Inf(1), math.Inf(1)
	for round := range skewRounds {
		p99, err := b.others(ctx, fmt.Sprint("even-", round), half, uniform(b.keys))
		if err != nil {
			return fmt.Errorf("even load: %w", err)
		}
		even = min(even, p99)
		if p99, err = b.others(ctx, fmt.Sprint("hot-", round), half, hot(b.keys)); err != nil {
			return fmt.Errorf("hot key: %w", err)
		}
		beside = min(beside, p99)
	}
	rate := fmt.Sprintf(" at %d records/s, exactly-once, best of %d runs, ", half, skewRounds)
	b.add("skew: latency"+rate+"even load, p99", even, "ms", "")
	b.add(fmt.Sprintf("skew: latency%sother keys beside one with %d %% of the load, p99", rate, 10*hotPart), beside, "ms", "")
	b.add("skew: p99 of other keys beside a hot one against that of even load", beside/even, "", "<= 2")
	return nil
}

// others is the 99th percentile of the latency of all keys but the hot one, in ms.
func (b *bench) others(ctx context.Context, name string, rate int64, next func() []byte) (float64, error) {
	j := job{name: "skew-" + name, parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true}
	one := string(same())
	other := func(key []byte) bool { return string(key) != one }
	found, err := b.timed(ctx, j, demand{rate: rate, warm: skewWarm, measured: min(b.measured(), skewTime), next: next, counts: other}, nil)
	if err != nil {
		return 0, err
	}
	return found.quantile(0.99), nil
}
