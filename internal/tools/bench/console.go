package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// console drains a topic with and without the requests of an open console, in alternating order.
func (b *bench) console(ctx context.Context) error {
	const source = "console-in"
	k, err := b.filled(ctx, source, zipf(b.keys))
	if err != nil {
		return err
	}
	defer k.Close()
	var ratios []float64
	for run := range max(b.runs, 1) {
		perCPU := map[bool]float64{}
		for _, open := range []bool{run%2 == 0, run%2 != 0} {
			j := job{name: fmt.Sprintf("console-%t-%d", open, run), parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true, source: source}
			found, err := b.drainBeside(ctx, k, j, func(ctx context.Context, s *binary.Server) error {
				if !open {
					return nil
				}
				return pollConsole(ctx, s, j.name)
			})
			if err != nil {
				return fmt.Errorf("%s: %w", j.name, err)
			}
			perCPU[open] = found.perCPU
		}
		ratios = append(ratios, perCPU[true]/perCPU[false])
	}
	slices.Sort(ratios)
	const metric = "console: records per CPU-second with an open console against none, "
	last := len(ratios) - 1
	b.add(metric+"median", (ratios[last/2]+ratios[(last+1)/2])/2, "", ">= 0.98")
	b.add(metric+"lowest", ratios[0], "", "")
	b.add(metric+"highest", ratios[last], "", "")
	return k.drop(ctx, source)
}

// pollConsole makes the requests of the overview, job and keys pages, and of the hottest key's
// timeline, about once per second until ctx ends.
func pollConsole(ctx context.Context, s *binary.Server, job string) error {
	var timeline jobmanager.Timeline
	base := "/v1/jobs/" + job
	for ; ; pause(ctx, time.Second) {
		// The last request follows the end of ctx, to verify that the key was being captured.
		path := fmt.Sprintf("%s/timeline?function=bench/count&key=%s&cursor=%s", base, same(), timeline.Cursor)
		switch err := s.Get(context.WithoutCancel(ctx), path, &timeline); {
		case err != nil:
			return err
		case ctx.Err() != nil && timeline.Skipped == 0:
			return errors.New("the timeline did not reach its rate limit; raise -records")
		case ctx.Err() != nil:
			return nil
		}
		for _, path := range []string{"/v1/overview", base, base + "/metrics", base + "/checkpoint-stats", base + "/graph", base + "/heat"} {
			if err := s.Get(ctx, path, nil); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}
