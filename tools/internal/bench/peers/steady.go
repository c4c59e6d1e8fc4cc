package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/tools/internal/bench/page"
	"github.com/weir-run/weir/tools/internal/bench/peers/workload"
)

var steadyRates = []int{100, 1000, 10_000, 50_000}

const (
	// steadyWindow is the least time over which a published run measures CPU at each rate.
	steadyWindow = 10 * time.Second
	// The warm-up is a backlog of so many records for each second of the window, and then warmWindows
	// windows at warmRate.
	warmBacklog, warmWindows, warmRate = 300_000, 4, 1000
	// manyJobs run on one server, each at manyRate.
	manyJobs, manyRate = 50, 100
)

// steadyBench measures what it costs Weir and Flink to keep up with fixed rates.
type steadyBench struct {
	*mixBench
	window time.Duration
	events []event
}

// keeper is a running system and the jobs that it keeps up with.
type keeper struct {
	process
	jobs     []*steadyJob
	profiler *profiler
	suspend  bool // between its turns, because it uses CPU even when idle
}

// steadyJob is the function sum between two topics.
type steadyJob struct {
	assignment
	sent, probes int64 // records in its input
}

func (b *mixBench) runSteady(ctx context.Context, kafka, only string, publish bool) error {
	window := b.steady
	switch {
	case kafka != "":
		return errors.New("-steady measures the broker's CPU, so it starts its own; remove -kafka")
	case window < 2*time.Second || only != "" && only != weirName:
		return errors.New("-steady needs at least 2s, and -only can only be weir")
	case publish && (window < steadyWindow || only != "" || b.profiles != ""):
		return fmt.Errorf("a run with -only, -profiles or less than -steady %v cannot be published; add -write=false", steadyWindow)
	}
	weirs, err := b.buildWithEach(ctx, goGuests+"mix", "")
	if err != nil {
		return err
	}
	var flink *javaSystem
	if only == "" {
		if flink, err = b.prepareFlink(ctx); err != nil {
			return err
		}
	}
	s := &steadyBench{mixBench: b, window: window, events: generate(payments.JSON())}
	return b.withKafka(ctx, "", func() error {
		run := page.SteadyRun{Machine: page.Machine(), Versions: b.describeVersions(), Jobs: manyJobs, JobRate: manyRate}
		if run.Rows, err = s.compareRates(ctx, weirs[0], flink); err != nil {
			return err
		}
		if run.Many, err = s.measureMany(ctx, weirs[0]); err != nil || flink == nil {
			return err
		}
		table, err := run.Table()
		fmt.Print("\n", table, "\n")
		if err != nil || !publish {
			return err
		}
		return storeResult("steady", run)
	})
}

// compareRates warms the systems up, and lets them take turns at each rate. flink may be nil.
func (s *steadyBench) compareRates(ctx context.Context, weir *weirSystem, flink *javaSystem) (rows []page.SteadyRow, err error) {
	own, err := s.startWeir(ctx, weir, "weir", 1)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, own.stop()) }()
	keepers := []*keeper{own}
	if flink != nil {
		other := &keeper{suspend: true}
		if err := s.addJobs(ctx, other, "flink", 1); err != nil {
			return nil, err
		}
		if other.process, err = flink.with("-Dfunction=sum").start(ctx, other.jobs[0].assignment); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, other.signal(syscall.SIGCONT), other.stop()) }()
		keepers = append(keepers, other)
	}
	if err := s.warmUp(ctx, keepers); err != nil {
		return nil, fmt.Errorf("warm up: %w", err)
	}
	for _, rate := range steadyRates {
		var costs [2]page.SteadyCost
		for i, k := range keepers {
			if costs[i], err = s.measure(ctx, k, rate); err != nil {
				return nil, fmt.Errorf("%s at %d records a second: %w", k.jobs[0].System, rate, err)
			}
		}
		rows = append(rows, page.SteadyRow{Rate: float64(rate), Weir: costs[0], Flink: costs[1]})
	}
	return rows, s.check(ctx, keepers...)
}

func (s *steadyBench) measureMany(ctx context.Context, weir *weirSystem) (cost page.SteadyCost, err error) {
	k, err := s.startWeir(ctx, weir, "many", manyJobs)
	if err != nil {
		return cost, err
	}
	defer func() { err = errors.Join(err, k.stop()) }()
	if err := s.load(ctx, k.jobs, manyRate, s.window/2); err != nil { // connects the jobs
		return cost, err
	}
	if cost, err = s.measure(ctx, k, manyRate); err != nil {
		return cost, err
	}
	return cost, s.check(ctx, k)
}

// addJobs creates the topics and the directories of n jobs.
func (s *steadyBench) addJobs(ctx context.Context, k *keeper, system string, n int) error {
	var group errgroup.Group
	for i := range n {
		id := fmt.Sprint(s.prefix, "-", system, i)
		j := &steadyJob{assignment: s.assign(entry{System: system, Delivery: exactlyOnce, Interval: "1000"}, id, id+"-in")}
		j.tasks, k.jobs = 1, append(k.jobs, j)
		group.Go(func() error {
			return errors.Join(os.Mkdir(j.dir, 0o755), s.kafka.Create(ctx, j.in), s.kafka.Create(ctx, j.out))
		})
	}
	return group.Wait()
}

// startWeir starts a server with jobs that have the settings of a new project.
func (s *steadyBench) startWeir(ctx context.Context, w *weirSystem, name string, jobs int) (*keeper, error) {
	k := &keeper{}
	if s.profiles != "" {
		k.profiler = &profiler{addresses: map[string]string{}, prefix: filepath.Join(s.profiles, name)}
	}
	env, err := k.profiler.enable("server")
	if err := errors.Join(err, s.addJobs(ctx, k, name, jobs)); err != nil {
		return nil, err
	}
	module := func(j *steadyJob) string {
		return fmt.Sprintf(mixJob, j.id, "compatibility: 0.7.0, namespace: "+j.id, "", j.in, "", "sum", j.out)
	}
	first := k.jobs[0]
	p, err := w.run(ctx, first.dir, first.id, module(first), first.brokers, env...)
	if err != nil {
		return nil, err
	}
	for _, j := range k.jobs[1:] {
		if err := errors.Join(w.writeJob(j.dir, module(j)), p.server.Deploy(ctx, j.dir, j.id)); err != nil {
			return nil, errors.Join(err, p.stop())
		}
	}
	k.process = p
	return k, nil
}

// signal sends a signal to a system that is suspended between its turns.
func (k *keeper) signal(s syscall.Signal) error {
	if !k.suspend {
		return nil
	}
	return syscall.Kill(k.pid(), s)
}

// warmUp runs the systems together, so that the broker is as warm for the first as for the last.
func (s *steadyBench) warmUp(ctx context.Context, keepers []*keeper) error {
	var jobs []*steadyJob
	for _, k := range keepers {
		j, blocks := k.jobs[0], int64(s.window.Seconds()*warmBacklog)/steadyEvents
		if err := s.kafka.Repeat(ctx, j.in, steadyEvents, blocks, payments.JSON()); err != nil {
			return err
		}
		j.sent, jobs = blocks*steadyEvents, append(jobs, j)
	}
	for _, k := range keepers {
		if err := s.settle(ctx, k); err != nil {
			return err
		}
	}
	err := s.load(ctx, jobs, warmRate, warmWindows*s.window)
	for _, k := range keepers {
		err = errors.Join(err, s.settle(ctx, k), k.signal(syscall.SIGSTOP))
	}
	return err
}

// settle waits until a system's output has as many offsets as its input. Transaction markers count too,
// so a few records may still be missing.
func (s *steadyBench) settle(ctx context.Context, k *keeper) error {
	for _, j := range k.jobs {
		if done, err := s.kafka.Committed(ctx, j.out); err != nil || done < j.sent+j.probes {
			if _, err := s.kafka.watch(ctx, j.out, j.sent+j.probes, 0, k); err != nil {
				return err
			}
		}
	}
	return nil
}

// check verifies that every job has one output for each input, and that all jobs have the same results.
func (s *steadyBench) check(ctx context.Context, keepers ...*keeper) error {
	const lastCommit = 3 * time.Second
	var want workload.Sample
	for _, k := range keepers {
		if err := errors.Join(k.signal(syscall.SIGCONT), pause(ctx, lastCommit)); err != nil {
			return err
		}
		for _, j := range k.jobs {
			ends, err := s.kafka.Admin.ListCommittedOffsets(ctx, j.out)
			if err := errors.Join(err, ends.Error()); err != nil {
				return err
			}
			got := workload.Sample{}
			records, _, err := s.kafka.verify(ctx, j.out, ends, func(key, value []byte) error {
				if !isProbe(key) {
					got.Add(key, value)
				}
				return nil
			})
			if err == nil && records != j.sent+j.probes {
				err = fmt.Errorf("%d outputs for %d inputs", records, j.sent+j.probes)
			}
			if want == nil {
				want = got
			} else if err == nil {
				_, err = got.Compare(want)
			}
			if err != nil {
				return fmt.Errorf("check %s: %w", j.id, err)
			}
		}
	}
	return nil
}
