package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/tools/bench/machine"
	"github.com/weir-run/weir/internal/tools/bench/page"
	"github.com/weir-run/weir/internal/tools/bench/peers/workload"
)

// turnTime is the least time for which a system runs in a round.
const turnTime = 3 * time.Second

// runner is a system that takes turns with others on the same input. Its process is suspended between
// turns, so a JVM stays warm and uses no CPU.
type runner struct {
	assignment
	warmUp time.Duration
	start  func(context.Context, assignment) (process, error)

	process  process
	readings []reading // at the end of the warm-up and of each turn
	peak     float64   // resident bytes
}

// alternate starts and warms up each runner, runs the rounds, and stops the runners.
func (t *topics) alternate(ctx context.Context, runners []*runner, rounds int, records int64) (err error) {
	syscall.Sync() // writing back the input would slow the first runner
	for _, r := range runners {
		if err := errors.Join(os.Mkdir(r.dir, 0o755), t.Create(ctx, r.out)); err != nil {
			return err
		}
		if r.process, err = r.start(ctx, r.assignment); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, syscall.Kill(r.process.pid(), syscall.SIGCONT), r.process.stop()) }()
		if _, err := t.watch(ctx, r.out, 1, 0, r.process); err != nil {
			return fmt.Errorf("start %s: %w", r.System, err)
		}
		if err := t.turn(ctx, r, r.warmUp, records); err != nil {
			return fmt.Errorf("warm up %s: %w", r.System, err)
		}
	}
	for range rounds {
		for _, r := range runners {
			if err := t.turn(ctx, r, turnTime, records); err != nil {
				return fmt.Errorf("run %s: %w", r.System, err)
			}
		}
	}
	return nil
}

// turn resumes a runner, and suspends it at its first commit after d.
func (t *topics) turn(ctx context.Context, r *runner, d time.Duration, records int64) error {
	pid := r.process.pid()
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		return err
	}
	readings, err := t.watch(ctx, r.out, records, d, r.process)
	if err != nil {
		return err
	}
	last := readings[len(readings)-1]
	if last.done >= records {
		return errors.New("the input ran out; raise -records")
	}
	r.readings = append(r.readings, last)
	r.peak, err = machine.PeakResident(pid)
	return errors.Join(err, syscall.Kill(pid, syscall.SIGSTOP))
}

// compare checks the output of stopped runners against that of the first, and returns their results.
func (t *topics) compare(ctx context.Context, runners []*runner) (results []page.MixResult, err error) {
	var want workload.Sample
	for i, r := range runners {
		ends, err := t.Admin.ListCommittedOffsets(ctx, r.out)
		if err := errors.Join(err, ends.Error()); err != nil {
			return nil, err
		}
		got := workload.Sample{}
		records, offsets, err := t.verify(ctx, r.out, ends, func(key, value []byte) error {
			got.Add(key, value)
			return nil
		})
		if err != nil {
			return nil, err
		}
		result := r.result(float64(records) / float64(offsets))
		if i == 0 {
			want = got
		} else if result.Compared, err = got.Compare(want); err != nil {
			return nil, fmt.Errorf("compare %s with %s: %w", r.System, runners[0].System, err)
		}
		results = append(results, result)
	}
	return results, nil
}

// result computes the rates. recordsPerOffset discounts transaction markers and aborted records.
func (r *runner) result(recordsPerOffset float64) page.MixResult {
	rate := func(from, to reading) float64 {
		return float64(to.done-from.done) * recordsPerOffset / (to.cpu - from.cpu)
	}
	result := page.MixResult{PerCPUSecond: rate(r.readings[0], r.readings[len(r.readings)-1]), PeakMB: r.peak / 1e6}
	for i, to := range r.readings[1:] {
		result.Turns = append(result.Turns, rate(r.readings[i], to))
	}
	return result
}
