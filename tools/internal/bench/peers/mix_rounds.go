package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/machine"
	"github.com/weir-run/weir/tools/internal/bench/page"
	"github.com/weir-run/weir/tools/internal/bench/peers/workload"
)

// runner is a system that takes turns with others on the same input. Its processes are suspended between
// turns, so a JVM stays warm and uses no CPU.
type runner struct {
	assignment
	fill         int64 // outputs before the warm-up starts
	warmUp, turn time.Duration
	profiler     *profiler
	start        func(context.Context, assignment) (process, error)

	process  process
	readings []reading     // at the end of the warm-up and of each turn
	peak     float64       // resident bytes, summed over the processes
	elapsed  time.Duration // in turns after the warm-up
}

func (r *runner) signal(s syscall.Signal) (err error) {
	for _, pid := range r.process.pids() {
		err = errors.Join(err, syscall.Kill(pid, s))
	}
	return err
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
		defer func() { err = errors.Join(err, r.signal(syscall.SIGCONT), r.process.stop()) }()
		if _, err := t.watch(ctx, r.out, r.fill, 0, r.process); err != nil {
			return fmt.Errorf("start %s: %w", r.System, err)
		}
		if err := t.warmUp(ctx, r, records); err != nil {
			return fmt.Errorf("warm up %s: %w", r.System, err)
		}
	}
	for range rounds {
		for _, r := range runners {
			if err := t.turn(ctx, r, r.turn, records); err != nil {
				return fmt.Errorf("run %s: %w", r.System, err)
			}
		}
	}
	for _, r := range runners {
		if r.profiler != nil { // in an extra turn, because profiling costs CPU
			err = errors.Join(err, r.signal(syscall.SIGCONT), r.profiler.record(ctx, r.turn), r.signal(syscall.SIGSTOP))
		}
	}
	return err
}

// warmUp runs r for r.warmUp, and then until its JIT compilers are almost idle. A fixed time would
// understate a JVM on a slow machine.
func (t *topics) warmUp(ctx context.Context, r *runner, records int64) error {
	const step, idleShare = 10 * time.Second, 0.05
	var cpu, compiling float64
	for began, d := time.Now(), r.warmUp; ; d = step {
		r.readings = nil
		if err := t.turn(ctx, r, d, records); err != nil { // the input's end bounds the loop
			return err
		}
		cpuNow, compilingNow := r.readings[0].cpu, machine.CompilerCPU(r.process.pids()...)
		share := (compilingNow - compiling) / (cpuNow - cpu)
		if share < idleShare {
			return nil
		}
		fmt.Printf("%s: after %.0f s of warm-up, compiling takes %.0f%% of the CPU time\n", r.System, time.Since(began).Seconds(), 100*share)
		cpu, compiling = cpuNow, compilingNow
	}
}

// turn resumes a runner, and suspends it at its first commit after d.
func (t *topics) turn(ctx context.Context, r *runner, d time.Duration, records int64) error {
	resumed := time.Now()
	if err := r.signal(syscall.SIGCONT); err != nil {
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
	if len(r.readings) > 0 {
		r.elapsed += last.at.Sub(resumed)
	}
	r.readings, r.peak = append(r.readings, last), 0
	for _, pid := range r.process.pids() {
		peak, err := machine.PeakResident(pid)
		if err != nil {
			return err
		}
		r.peak += peak
	}
	return r.signal(syscall.SIGSTOP)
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
	first, last := r.readings[0], r.readings[len(r.readings)-1]
	result := page.MixResult{
		PerCPUSecond: rate(first, last), PeakMB: r.peak / 1e6,
		PerSecond: float64(last.done-first.done) * recordsPerOffset / r.elapsed.Seconds(),
	}
	for i, to := range r.readings[1:] {
		result.Turns = append(result.Turns, rate(r.readings[i], to))
	}
	return result
}
