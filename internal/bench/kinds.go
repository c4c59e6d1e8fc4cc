package main

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/weir-run/weir/internal/guest"
)

const (
	// mapKeys have a million entries in their maps, all but a few of which are there when half of a topic is drained.
	mapKeys = 10_000
	// kindRuns is how often a topic is drained with each kind of state, by turns.
	kindRuns = 3
	// kindsGuest is the module of internal/bench/guest/kinds.
	kindsGuest = "kinds.wasm"
)

// kinds drains one topic with a plain value for each key, with one that expires, and with a map.
func (b *bench) kinds(ctx context.Context) error {
	if err := guest.Build(ctx, filepath.Join(b.dir, kindsGuest), "./internal/bench/guest/kinds"); err != nil {
		return err
	}
	const source = "kinds-in"
	k, err := b.filled(ctx, source, uniform(mapKeys))
	if err != nil {
		return err
	}
	defer k.Close()
	kinds := []struct{ function, guest, text, target string }{
		{"count", goGuest, "a value", ""},
		{"daily", kindsGuest, "a value with a time to live", ">= 0.9"},
		{"mapped", kindsGuest, "one entry of a map of 100", ">= 0.6"},
	}
	perCPU := make([][]float64, len(kinds))
	for n := range kindRuns {
		for i, kind := range kinds {
			found, err := b.drain(ctx, k, job{
				name: fmt.Sprintf("kinds-%s-%d", kind.function, n), parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true,
				source: source, function: kind.function, guest: kind.guest,
			})
			if err != nil {
				return fmt.Errorf("%s: %w", kind.text, err)
			}
			perCPU[i] = append(perCPU[i], found.perCPU)
		}
	}
	for i, kind := range kinds {
		slices.Sort(perCPU[i])
		b.add(fmt.Sprintf("kinds: kafka to kafka, %d keys with %s, records per CPU-second of weir", mapKeys, kind.text), perCPU[i][kindRuns/2], "1/s", "")
		if i > 0 {
			b.add("kinds: throughput with "+kind.text+" against a value", perCPU[i][kindRuns/2]/perCPU[0][kindRuns/2], "", kind.target)
		}
	}
	return k.drop(ctx, source)
}

// timers runs BenchmarkDelayed with ten million: a task that sets them and sends them, without their function.
func (b *bench) timers(ctx context.Context) error {
	for _, run := range []struct{ name, keys string }{{"10M", "numbered"}, {"10M-random", "random"}} {
		out, err := goBench(ctx, "^BenchmarkDelayed$/^"+run.name+"$", "1x", "./runtime/taskmanager")
		if err != nil {
			return err
		}
		for _, figure := range []struct{ metric, text, unit, target string }{
			{"B/message", "memory of each", "B", "<= 48"},
			{"delayed/cpu-s", "set per CPU-second", "1/s", ""},
			{"sent/cpu-s", "firings per CPU-second", "1/s", ">= 1000000"},
		} {
			found := regexp.MustCompile(`([0-9.]+) ` + figure.metric).FindSubmatch(out)
			if found == nil {
				return fmt.Errorf("BenchmarkDelayed has no %s: %s", figure.metric, out)
			}
			value, err := strconv.ParseFloat(string(found[1]), 64)
			if err != nil {
				return fmt.Errorf("read BenchmarkDelayed: %w", err)
			}
			b.add(fmt.Sprintf("timers: 10000000 of %s keys of 16 bytes, %s", run.keys, figure.text), value, figure.unit, figure.target)
		}
	}
	return nil
}
