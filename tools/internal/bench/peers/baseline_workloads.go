package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

// baselineLimit replaces weirLimit if a JSON workload is repeated for two binaries.
const baselineLimit = 9 * time.Second

// compareBinaries runs a workload on each of binaryNames in every round, and prints the medians.
func compareBinaries(name string, rounds int, run func(binary int) (perCPUSecond, peakMB float64, err error)) error {
	var rates, peaks [2][]float64
	for round := range rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			rate, peak, err := run(i)
			if err != nil {
				return fmt.Errorf("%s on %s: %w", name, binaryNames[i], err)
			}
			rates[i], peaks[i] = append(rates[i], rate), append(peaks[i], peak)
		}
	}
	result := func(i int) page.MixResult {
		return page.MixResult{PerCPUSecond: median(rates[i]), Turns: rates[i], PeakMB: median(peaks[i])}
	}
	printBaseline(name, result(0), result(1))
	return nil
}

func printBaseline(name string, weir, baseline page.MixResult) {
	fmt.Printf("%s, Weir / baseline: %.2fx per CPU-second (%.0f / %.0f), %.2fx peak memory (%.0f / %.0f MB)\n", name,
		weir.PerCPUSecond/baseline.PerCPUSecond, weir.Turns, baseline.Turns, weir.PeakMB/baseline.PeakMB, weir.PeakMB, baseline.PeakMB)
}

// compareJSON compares the binaries on the datasets, without Flink's rows.
func (c *contest) compareJSON(ctx context.Context, sets []dataset, kafka string) error {
	b := &jsonBench{contest: c}
	return c.withKafka(ctx, kafka, func() (failed error) {
		for _, d := range sets {
			failed = errors.Join(failed, b.withTopic(ctx, d.topic, func(k *topics) error { return b.compareDataset(ctx, k, d) }))
		}
		return failed
	})
}

func (b *jsonBench) compareDataset(ctx context.Context, k *topics, d dataset) error {
	w, _, err := d.fill(ctx, k)
	if err != nil {
		return err
	}
	for _, e := range d.rows {
		if e.system == page.Flink {
			continue
		}
		weirs, err := b.buildWithEach(ctx, e.source, b.baseline)
		if err != nil {
			return err
		}
		err = compareBinaries(e.name, b.rounds, func(i int) (float64, float64, error) {
			b.systems[e.name] = &bareModule{binary: weirs[i].binary, file: weirs[i].module}
			row, err := b.measure(ctx, d, e, baselineLimit, w.Checker())
			return row.PerCPUSecond, row.PeakMB, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// compareBaseline compares the binaries on the Nexmark queries. All their outputs must be equal.
func (b *nexmarkBench) compareBaseline(ctx context.Context) error {
	weirs, err := b.buildWithEach(ctx, goGuests+"nexmark", b.baseline)
	if err != nil {
		return err
	}
	run := func(i int, route string) (queryRun, error) {
		return b.runBinary(ctx, weirs[i], filepath.Dir(weirs[i].module), weirQuery{route: route, backend: functions.MemoryState})
	}
	for i := range weirs {
		if _, err := run(i, `filter: "false", targets: [nexmark/q3]`); err != nil { // compiles the module
			return err
		}
	}
	for name := range strings.SplitSeq(b.queries, ",") {
		outputs := map[digest]bool{}
		err := compareBinaries(name, b.rounds, func(i int) (float64, float64, error) {
			r, err := run(i, nexmarkRoutes[name])
			outputs[r.Output] = true
			if err == nil && (len(outputs) > 1 || r.Output.Records == 0) {
				err = fmt.Errorf("the outputs differ or are empty: %+v", outputs)
			}
			return float64(b.events) / r.CPUSeconds, r.PeakMB, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
