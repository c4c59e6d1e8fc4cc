package main

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/weir-run/weir/internal/testenv/guest"
)

const (
	// mapKeys have a million entries in their maps, all but a few of which are there when half of a topic is drained.
	mapKeys    = 10_000
	mapEntries = 100 * mapKeys
	// kindRuns is how often a topic is drained with each kind of state, by turns.
	kindRuns = 3
	// kindsGuest is the module of internal/tools/bench/guest/kinds.
	kindsGuest = "kinds.wasm"
)

// kinds drains one topic with a plain value for each key, with one that expires, and with a map; and another one with as many plain
// values as the maps have entries, which the caches of a processor hold as little.
func (b *bench) kinds(ctx context.Context) error {
	if err := guest.Build(ctx, filepath.Join(b.dir, kindsGuest), "./internal/tools/bench/guest/kinds"); err != nil {
		return err
	}
	source := func(keys int64) string { return fmt.Sprint("kinds-in-", keys) }
	k, err := b.filled(ctx, source(mapKeys), uniform(mapKeys))
	if err != nil {
		return err
	}
	defer k.Close()
	second, err := b.filled(ctx, source(mapEntries), uniform(mapEntries))
	if err != nil {
		return err
	}
	second.Close() // k reaches the same broker
	kinds := []struct {
		function, guest, text string
		keys                  int64
	}{
		{"count", goGuest, "a value", mapKeys},
		{"daily", kindsGuest, "a value with a time to live", mapKeys},
		{"mapped", kindsGuest, "one entry of a map of 100", mapKeys},
		{"count", goGuest, "a value", mapEntries},
	}
	perCPU := make([][]float64, len(kinds))
	for n := range kindRuns {
		for i, kind := range kinds {
			found, err := b.drain(ctx, k, job{
				name: fmt.Sprintf("kinds-%s-%d-%d", kind.function, i, n), parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true,
				source: source(kind.keys), function: kind.function, guest: kind.guest,
			})
			if err != nil {
				return fmt.Errorf("%s: %w", kind.text, err)
			}
			perCPU[i] = append(perCPU[i], found.perCPU)
		}
	}
	medians := make([]float64, len(kinds))
	for i, kind := range kinds {
		medians[i] = slices.Sorted(slices.Values(perCPU[i]))[kindRuns/2]
		b.add(fmt.Sprintf("kinds: kafka to kafka, %d keys with %s, records per CPU-second of weir", kind.keys, kind.text), medians[i], "1/s", "")
	}
	value, expiring, mapped, values := medians[0], medians[1], medians[2], medians[3]
	b.add("kinds: throughput with a value with a time to live against a value", expiring/value, "", ">= 0.9")
	b.add("kinds: throughput with one entry of a map of 100 against a value, with as many keys", mapped/value, "", ">= 0.6")
	b.add("kinds: throughput with one entry of a map of 100 against a value, with as many values as the maps have entries", mapped/values, "", ">= 0.6")
	return k.drop(ctx, source(mapKeys), source(mapEntries))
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
