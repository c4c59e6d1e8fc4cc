package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/tools/internal/bench/feed"
	"github.com/weir-run/weir/tools/internal/bench/machine"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

const (
	// steadyEvents is the number of records that a steady load repeats.
	steadyEvents = 100_000
	// loadTick is the pause of that load's generator.
	loadTick = 2 * time.Millisecond
	// leadIn is the time at a new rate before the measurement starts.
	leadIn = 3 * time.Second
	// After the CPU is measured, probeCount records are timed. They are sent at random within
	// probeTime, and the load continues for probeWait.
	probeCount           = 200
	probeTime, probeWait = 3 * time.Second, 1500 * time.Millisecond
	probePrefix          = "probe-"
)

type event struct{ key, value []byte }

func generate(stream payments.Stream) []event {
	events := make([]event, steadyEvents)
	for i := range events {
		events[i].key, events[i].value = stream()
	}
	return events
}

func isProbe(key []byte) bool { return bytes.HasPrefix(key, []byte(probePrefix)) }

// load writes rate records a second to each job, for a time.
func (s *steadyBench) load(ctx context.Context, jobs []*steadyJob, rate int, d time.Duration) error {
	client, err := kgo.NewClient(s.kafka.Seeds, kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerLinger(feed.Linger))
	if err != nil {
		return err
	}
	defer client.Close()
	perSecond, sent := float64(rate*len(jobs)), feed.NewSent()
	total := int(perSecond * d.Seconds())
	for i, began := 0, time.Now(); i < total; {
		for due := min(total, int(perSecond*time.Since(began).Seconds())); i < due; i++ {
			j := jobs[i%len(jobs)]
			e := s.events[j.sent%steadyEvents]
			client.Produce(ctx, &kgo.Record{Topic: j.in, Key: e.key, Value: e.value}, sent.Done)
			j.sent++
		}
		if err := pause(ctx, loadTick); err != nil {
			return err
		}
	}
	return sent.Wait(ctx, client)
}

// measure runs one turn of a system at a rate for each of its jobs.
func (s *steadyBench) measure(ctx context.Context, k *keeper, rate int) (cost page.SteadyCost, err error) {
	if err := k.signal(syscall.SIGCONT); err != nil {
		return cost, err
	}
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error { return s.load(running, k.jobs, rate, leadIn+s.window+probeTime+probeWait) })
	group.Go(func() (err error) {
		if err := pause(running, leadIn); err != nil {
			return err
		}
		if cost, err = s.cores(running, k, rate); err == nil {
			cost.Delay, err = s.delay(running, k.jobs[0])
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return cost, err
	}
	fmt.Printf("%s at %d records a second: %+v\n", k.jobs[0].System, rate, cost)
	return cost, errors.Join(s.settle(ctx, k), k.signal(syscall.SIGSTOP))
}

// cores measures the CPU of a system and of the broker for one window. It leaves out the JIT
// compilers, which would be idle after a longer warm-up.
func (s *steadyBench) cores(ctx context.Context, k *keeper, rate int) (cost page.SteadyCost, err error) {
	read := func(pids ...int) (reading, float64) {
		r, failed := meters(pids...)
		err = errors.Join(err, failed)
		return r, machine.CompilerCPU(pids...)
	}
	start := func(pids ...int) (cores func() float64) {
		before, compiled := read(pids...)
		return func() float64 {
			after, compiledNow := read(pids...)
			return (after.cpu - before.cpu - max(compiledNow-compiled, 0)) / after.at.Sub(before.at).Seconds()
		}
	}
	system, broker := start(k.pids()...), start(s.brokerPID)
	if k.profiler != nil {
		p := profiler{prefix: fmt.Sprint(k.profiler.prefix, "-", rate), addresses: k.profiler.addresses}
		err = errors.Join(err, p.record(ctx, s.window))
	} else {
		err = errors.Join(err, pause(ctx, s.window))
	}
	cost.Cores, cost.BrokerCores = system(), broker()
	return cost, errors.Join(err, k.ended())
}

// delay returns the median time in milliseconds from sending a probe until a read_committed consumer
// has its output.
func (s *steadyBench) delay(ctx context.Context, j *steadyJob) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, stall)
	defer cancel()
	ends, err := s.kafka.Admin.ListCommittedOffsets(ctx, j.out)
	if err := errors.Join(err, ends.Error()); err != nil {
		return 0, err
	}
	client, err := kgo.NewClient(s.kafka.Seeds, kgo.ProducerLinger(0), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumePartitions(ends.Offsets().KOffsets()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	due, sent := map[string]time.Time{}, feed.NewSent()
	for range probeCount {
		key, wait := fmt.Sprint(probePrefix, j.probes), rand.N(probeTime)
		due[key] = time.Now().Add(wait)
		j.probes++
		timer := time.AfterFunc(wait, func() {
			client.Produce(ctx, &kgo.Record{Topic: j.in, Key: []byte(key), Value: s.events[0].value}, sent.Done)
		})
		defer timer.Stop()
	}
	var millis []float64
	for len(millis) < probeCount {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			return 0, fmt.Errorf("after %d of %d probes: %w", len(millis), probeCount, err)
		}
		now := time.Now()
		fetches.EachRecord(func(r *kgo.Record) {
			if at, ok := due[string(r.Key)]; ok {
				millis = append(millis, now.Sub(at).Seconds()*1000)
			}
		})
	}
	slices.Sort(millis)
	return quantile(millis, 0.5), sent.Wait(ctx, client)
}
