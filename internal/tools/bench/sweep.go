package main

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"

	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// sweepRounds is how often each point is measured. The cheapest counts: whatever disturbs a run adds to it.
	sweepRounds = 3
	// sweepTime is how long each point of BenchmarkSweep takes, behind the fill.
	sweepTime = "1s"
	// sweepTimeout lets the largest sweep of keys fill its hundred million.
	sweepTimeout = "30m"
	// usualPoints leaves out the hundred million keys, and largePoints nothing.
	usualPoints = "^[0-9]{1,8}$"
	largePoints = "."
)

// cpuPerRecord is what most sweeps measure.
const cpuPerRecord = "CPU-ns per record"

// sweeps change one thing at a time and look at how the cost of a record grows with it: without Kafka what the engine does by
// itself, and with the server the rest.
var sweeps = []scenario{
	{"keys", false, sweepEngine("keys", "distinct keys", 0, count)},
	{"batch", false, sweepEngine("batch", "records per fetch", 0, count)},
	{"value", false, sweepEngine("value", "bytes of a value", 1, size)},
	{"partitions", true, sweepServer((*bench).sweepPartitions)},
	{"functions", true, sweepServer((*bench).sweepFunctions)},
	{"interval", true, sweepServer((*bench).sweepEpochs)},
}

// sweepEngine is a part of BenchmarkSweep as a sweep.
func sweepEngine(name, cause string, expected float64, label func(float64) string) func(*bench, context.Context) error {
	return func(b *bench, ctx context.Context) error {
		points := usualPoints
		if b.large {
			points = largePoints
		}
		others := machine.OthersShare()
		var all []byte
		for range sweepRounds { // of all points: what disturbs one in a round is gone in the next
			run := exec.CommandContext(ctx, "go", "test", "-run", "^$", "-bench", "^BenchmarkSweep$/^"+name+"$/"+points, "-benchtime", sweepTime,
				"-timeout", sweepTimeout, "./runtime/taskmanager")
			out, err := run.CombinedOutput()
			if err != nil {
				return fmt.Errorf("run BenchmarkSweep: %w: %s", err, out)
			}
			all = append(all, out...)
		}
		costs, sizes, err := engineSamples(string(all), label)
		if err != nil {
			return err
		}
		taken := b.taken("engine only", others())
		b.addGrowth(growth{Name: name, Cause: cause, Cost: cpuPerRecord, Expected: expected, Taken: taken, Samples: costs})
		if name == "keys" {
			b.addGrowth(growth{Name: "keys-bytes", Cause: cause, Cost: "bytes of the tables per key", Taken: taken, Samples: sizes})
		}
		return nil
	}
}

func (b *bench) addGrowth(g growth) {
	b.growths = append(b.growths, g)
	fmt.Print(g.lines())
}

// sweepLine is a line of BenchmarkSweep, as `go test -bench` writes it.
var sweepLine = regexp.MustCompile(`(?m)^BenchmarkSweep/\w+/([0-9]+)\S*\s.*?([0-9.e+]+) B/key\s+([0-9.e+]+) records/cpu-s`)

// engineSamples reads what BenchmarkSweep wrote of one sweep: the costs of a record, and the bytes of a key.
func engineSamples(out string, label func(float64) string) (costs, sizes []sample, err error) {
	for _, line := range sweepLine.FindAllStringSubmatch(out, -1) {
		var figures [3]float64
		for i, text := range line[1:] {
			if figures[i], err = strconv.ParseFloat(text, 64); err != nil {
				return nil, nil, fmt.Errorf("read BenchmarkSweep: %w", err)
			}
		}
		cause := figures[0]
		costs = append(costs, sample{Label: label(cause), Cause: cause, Cost: 1e9 / figures[2]})
		sizes = append(sizes, sample{Label: label(cause), Cause: cause, Cost: figures[1]})
	}
	if costs = cheapest(costs); len(costs) < 2 {
		return nil, nil, fmt.Errorf("BenchmarkSweep has %d points: %s", len(costs), out)
	}
	return costs, cheapest(sizes), nil
}

// cheapest keeps of each cause the sample that cost least, in the order of causes.
func cheapest(all []sample) []sample {
	slices.SortFunc(all, func(a, b sample) int {
		return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Cost, b.Cost))
	})
	return slices.CompactFunc(all, func(a, b sample) bool { return a.Cause == b.Cause })
}

// count shows a number of things: 10 k, 1 M.
func count(n float64) string { return scaled(n, 1000, "", " k", " M") }

// size shows a number of bytes: 8 B, 4 KiB.
func size(n float64) string { return scaled(n, 1024, " B", " KiB", " MiB") }

func scaled(n, step float64, units ...string) string {
	at := 0
	for ; at < len(units)-1 && n >= step; at++ {
		n /= step
	}
	return strconv.FormatFloat(n, 'g', 3, 64) + units[at]
}
