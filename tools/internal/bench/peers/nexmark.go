package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

var nexmarkQueries = []string{"q1", "q2", "q3", "q5", "q7", "q8", "q11"}

var nexmarkWork = map[string]string{
	"q1": "Map", "q2": "Filter", "q3": "Unbounded join",
	"q5": "Sliding windows", "q7": "Tumbling windows", "q8": "Window join", "q11": "Session windows",
}

// nexmarkBench runs jobs on one topic of Nexmark events, or on the two topics of the joins.
type nexmarkBench struct {
	*contest
	modes, queries string
	joins          string
	events         int64
	store          bool

	in         string // the topic, and the prefix of all other names
	input      digest
	inputBytes int
	runs       int
}

// queryRun is the result of one query on one system.
type queryRun struct {
	Output             digest
	CPUSeconds, PeakMB float64
}

func (c *contest) nexmarkFlags() *nexmarkBench {
	b := &nexmarkBench{contest: c}
	flag.StringVar(&b.modes, "nexmark", "", "run only Nexmark, in any of these modes: measure (beside Flink), faults (kill -9 and rescale), sliding (beside tumbling), baseline (beside -baseline)")
	flag.StringVar(&b.queries, "queries", strings.Join(nexmarkQueries, ","), "Nexmark queries")
	flag.Int64Var(&b.events, "events", 2_000_000, "events of Nexmark and of -joins")
	flag.StringVar(&b.joins, "joins", "", "only compare these joins with those of Flink SQL: temporal, interval")
	return b
}

func (b *nexmarkBench) newID(system string) string {
	b.runs++
	return fmt.Sprintf("%s-%s-%d", b.in, system, b.runs)
}

func (b *nexmarkBench) run(ctx context.Context, work, weir, kafka string, store bool) error {
	if b.joins != "" {
		return b.runJoins(ctx, work, weir, kafka)
	}
	b.store = store
	modes := map[string]func(context.Context) error{"measure": b.measure, "faults": b.checkFaults, "sliding": b.compareSliding}
	if b.baseline != "" {
		modes["baseline"] = b.compareBaseline
	}
	chosen := strings.Split(b.modes, ",")
	if slices.ContainsFunc(chosen, func(m string) bool { return modes[m] == nil }) || b.events < 1 ||
		slices.ContainsFunc(strings.Split(b.queries, ","), func(q string) bool { return nexmarkRoutes[q] == "" }) {
		return fmt.Errorf("-nexmark takes measure, faults, sliding or (with -baseline) baseline, -queries takes %v, and -events must be positive", nexmarkQueries)
	}
	if err := b.prepare(ctx, work, weir, nil, nil); err != nil {
		return err
	}
	if err := guest.Build(ctx, filepath.Join(b.dir, "guest.wasm"), "./"+goGuests+"nexmark"); err != nil {
		return err
	}
	b.in = fmt.Sprint("nexmark-", time.Now().Unix())
	return b.withKafka(ctx, kafka, func() error {
		if err := b.kafka.Create(ctx, b.in); err != nil {
			return err
		}
		_, err := b.runWeir(ctx, weirQuery{route: nexmarkRoutes["q1"], backend: functions.MemoryState}) // compiles the module
		if err == nil {
			err = b.fill(ctx)
		}
		fmt.Printf("%d Nexmark events; weir %s; %s\n", b.input.Records, b.version, page.Machine())
		for i := 0; i < len(chosen) && err == nil; i++ {
			err = modes[chosen[i]](ctx)
		}
		return errors.Join(err, b.kafka.deleteAndWait(ctx, b.in))
	})
}

// match runs a query on Weir, and fails unless its output equals Flink's.
func (b *nexmarkBench) match(ctx context.Context, q weirQuery, flink digest) (queryRun, error) {
	run, err := b.runWeir(ctx, q)
	if err == nil && (run.Output != flink || flink.Records == 0) {
		err = fmt.Errorf("the outputs differ or are empty: Weir %+v, Flink %+v", run.Output, flink)
	}
	return run, err
}

// measure compares CPU time and memory. Flink runs each query twice in a new JVM, and only the
// second run's CPU time counts.
func (b *nexmarkBench) measure(ctx context.Context) error {
	program := b.flink("Nexmark")
	version, err := program.prepare(ctx)
	if err != nil {
		return err
	}
	b.versions[page.Flink] = version
	result := page.MixRun{Date: time.Now().UTC().Format(time.DateOnly), Machine: page.Machine(), Versions: b.describeVersions(), FlinkHeap: b.heap}
	for name := range strings.SplitSeq(b.queries, ",") {
		runs, err := b.runFlink(ctx, *program, name, name)
		if err != nil {
			return fmt.Errorf("%s on Flink: %w", name, err)
		}
		flink := runs[1]
		weir, err := b.match(ctx, weirQuery{route: nexmarkRoutes[name], backend: functions.MemoryState}, flink.Output)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		row := page.MixRow{
			Name: name, Work: nexmarkWork[name],
			Weir:  page.MixResult{PerCPUSecond: float64(b.events) / weir.CPUSeconds, PeakMB: weir.PeakMB, Compared: int(weir.Output.Records)},
			Flink: page.MixResult{PerCPUSecond: float64(b.events) / flink.CPUSeconds, PeakMB: flink.PeakMB},
		}
		fmt.Printf("%s: %vx; %d outputs equal\n", name, row.Ratio(), row.Weir.Compared)
		result.Rows = append(result.Rows, row)
	}
	table, err := result.Table()
	fmt.Print("\nEvents per CPU-second:\n\n", table, "\n")
	if err != nil || !b.store {
		return err
	}
	return storeResult("nexmark", result)
}

func (b *nexmarkBench) checkFaults(ctx context.Context) error {
	flink, err := b.reference(ctx)
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(b.queries, ",") {
		for _, backend := range []string{functions.MemoryState, functions.DiskState} {
			run, err := b.match(ctx, weirQuery{route: nexmarkRoutes[name], backend: backend, faults: true}, flink[slices.Index(nexmarkQueries, name)].Output)
			if err != nil {
				return fmt.Errorf("%s, %s state: %w", name, backend, err)
			}
			fmt.Printf("%s, %s state: %d outputs equal Flink's after kill -9 and a rescale\n", name, backend, run.Output.Records)
		}
	}
	return nil
}

// compareSliding counts bids in windows of 60 s. Sliding by 1 s makes 60 times as many results, so
// the ratio depends on the number of keys.
func (b *nexmarkBench) compareSliding(ctx context.Context) error {
	fmt.Print("\n| Keys | Tumbling, CPU-s | Sliding, CPU-s | Ratio | Events per sliding result |\n|--:|--:|--:|--:|--:|\n")
	for _, keys := range []int{10, 100, 1000} {
		var runs []queryRun
		for _, function := range []string{"tumbling", "sliding"} {
			route := fmt.Sprintf(`filter: has(value.Bid), key: "value.Bid.price %% %d", targets: [nexmark/%s]`, keys, function)
			run, err := b.runWeir(ctx, weirQuery{route: route, backend: functions.MemoryState})
			if err != nil {
				return err
			}
			runs = append(runs, run)
		}
		tumbling, sliding := runs[0].CPUSeconds, runs[1].CPUSeconds
		fmt.Printf("| %d | %.2f | %.2f | %.2f | %.0f |\n", keys, tumbling, sliding, sliding/tumbling, float64(b.events)/float64(runs[1].Output.Records))
	}
	return nil
}
