package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	releaseName = "Release 0.4.0"
	busyKeys    = 512
	quietCalls  = 2000
	// quietPause lets the busy tasks take every core between two calls.
	quietPause = 5 * time.Millisecond
	hops       = 20_000 // per key and pass
	passes     = 5
)

// neighbors measures a quiet job's latency alone, and beside another namespace's 8 busy tasks.
func (b *bench) neighbors(ctx context.Context) (err error) {
	quiet, err := b.newJobs(ctx, counterInTypeScript, 1)
	if err != nil {
		return err
	}
	s, err := b.start(ctx, b.weir, "neighbors", "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Kill()) }()
	busy, err := b.deploySpinner(ctx, s, spinnerInTypeScript, 8)
	if err := errors.Join(err, deployAll(ctx, s, quiet), callAll(ctx, quiet)); err != nil {
		return err
	}
	machine.Quiet(ctx)
	alone, err := quiet[0].p99(ctx)
	if err := errors.Join(err, busy.spin(ctx, math.MaxInt32)); err != nil {
		return err
	}
	var beside float64
	began := time.Now()
	cpu, err := cpuOf(s.PID(), func() (err error) {
		beside, err = quiet[0].p99(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if cores := cpu / milliseconds(time.Since(began)); cores < 0.9 {
		return fmt.Errorf("the busy tasks used only %.2f cores", cores)
	}
	b.report("A quiet job's p99 beside 8 busy tasks, ms", beside, "Alone", alone)
	return nil
}

func (j *job) p99(ctx context.Context) (float64, error) {
	var times []float64
	for range quietCalls {
		began := time.Now()
		if err := j.call(ctx); err != nil {
			return 0, err
		}
		times = append(times, milliseconds(time.Since(began)))
		time.Sleep(quietPause)
	}
	return quantile(times, 0.99), nil
}

// throughput alternates one busy Go task between this build and the release.
func (b *bench) throughput(ctx context.Context) (err error) {
	if b.release == "" {
		return nil
	}
	var servers [2]*binary.Server
	var jobs [2]*job
	for i, path := range []string{b.weir, b.release} {
		if servers[i], err = b.start(ctx, path, fmt.Sprint("throughput", i), ""); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, servers[i].Kill()) }()
		if jobs[i], err = b.deploySpinner(ctx, servers[i], spinnerInGo, 1); err != nil {
			return err
		}
	}
	machine.Quiet(ctx)
	var rates [2][]float64
	for pass := range passes {
		for i, j := range jobs {
			cpu, err := cpuOf(servers[i].PID(), func() error { return errors.Join(j.spin(ctx, hops), j.awaitCounts(ctx, (pass+1)*hops)) })
			if err != nil {
				return err
			}
			rates[i] = append(rates[i], busyKeys*hops/cpu*1000)
		}
	}
	b.report("One busy job, messages per CPU-second", quantile(rates[0], 0.5), releaseName, quantile(rates[1], 0.5))
	return nil
}

func (b *bench) deploySpinner(ctx context.Context, s *binary.Server, p program, tasks int) (*job, error) {
	jobs, err := b.newJobs(ctx, p, 1)
	if err != nil {
		return nil, err
	}
	jobs[0].namespace, jobs[0].settings = "busy", fmt.Sprint("parallelism: ", tasks)
	return jobs[0], jobs[0].deploy(ctx, s)
}

func (j *job) post(ctx context.Context, key, input int) ([]byte, error) {
	return send(ctx, http.MethodPost, j.url+strconv.Itoa(key), []byte(strconv.Itoa(input)), "Content-Type", "application/json")
}

// spin starts a chain of messages for each key.
func (j *job) spin(ctx context.Context, length int) error {
	group, ctx := errgroup.WithContext(ctx)
	for key := range busyKeys {
		group.Go(func() error {
			_, err := j.post(ctx, key, length)
			return err
		})
	}
	return group.Wait()
}

// awaitCounts waits until each key has counted exactly so many messages.
func (j *job) awaitCounts(ctx context.Context, want int) error {
	for key := range busyKeys {
		err := retry(ctx, 100*time.Millisecond, func() error {
			reply, err := j.post(ctx, key, 0)
			if count := string(bytes.TrimSpace(reply)); err == nil && count != strconv.Itoa(want) {
				err = fmt.Errorf("key %d has counted %s of %d messages", key, count, want)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
