package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/tools/internal/bench/scale"
)

const (
	// scaleKills is the number of recoveries before the steady load, and again after it.
	scaleKills = 3
	// scaleLead is how long the load runs before each kill.
	scaleLead = 4 * time.Second
	// scalePeriods is the number of parts in which the steady load is reported.
	scalePeriods = 5
	// scaleTimeout limits one recovery.
	scaleTimeout = 15 * time.Minute
)

// scaleRecovery measures recovery on S3 before and after a long load, with 8 TaskManagers and with 1.
func (b *bench) scaleRecovery(ctx context.Context) error {
	early, late, err := b.recoveriesOnS3(ctx, 8, b.steady)
	if err != nil {
		return err
	}
	b.add("scale-recovery: late against early", late/early, "x", "<= 1.5")
	// A longer load could only slow the reference, which would flatter the ratio.
	_, single, err := b.recoveriesOnS3(ctx, 1, min(b.steady, time.Minute))
	if err != nil {
		return err
	}
	b.add("scale-recovery: 8 TaskManagers against 1", late/single, "x", "<= 1.5")
	b.add("scale-recovery: duration of the steady load", b.steady.Minutes(), "min", "")
	return nil
}

// s3Run is one cluster of the scenario scale-recovery.
type s3Run struct {
	name    string
	server  *s3server.Server
	proxy   *s3server.Proxy
	cluster *scale.Cluster
	load    *scale.Load
	add     func(metric string, value float64, unit string)
}

// recoveriesOnS3 returns the median recovery times in seconds.
func (b *bench) recoveriesOnS3(ctx context.Context, taskManagers int, steady time.Duration) (early, late float64, err error) {
	r := &s3Run{name: fmt.Sprint("scale-recovery-", taskManagers), add: func(metric string, value float64, unit string) {
		b.add(fmt.Sprintf("scale-recovery: cluster of %d, %s", taskManagers, metric), value, unit, "")
	}}
	if r.server, err = s3server.Start(ctx, filepath.Join(b.dir, r.name+".s3")); err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, r.server.Stop()) }()
	if r.proxy, err = s3server.NewProxy(r.server.URL()); err != nil {
		return 0, 0, err
	}
	defer r.proxy.Close()
	r.proxy.Fault = func(request *http.Request) s3server.Fault {
		pause(request.Context(), 20*time.Millisecond+rand.N(10*time.Millisecond))
		return s3server.None
	}
	r.cluster, err = scale.Start(ctx, scale.Config{
		Weir: b.weir, Dir: b.dir, Name: r.name, TaskManagers: taskManagers, Slots: 1, S3: r.proxy.URL(),
		Spec: "restart: {strategy: fixed-delay, delay: 100ms, attempts: 1000}", // the default delay grows with each kill
	})
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, r.cluster.Close()) }()
	r.load = scale.NewLoad(r.cluster.JobManager.URL)
	if err := r.load.Fill(ctx); err != nil {
		return 0, 0, err
	}
	stop := r.load.Start(ctx)
	defer stop()
	if early, err = r.recoveries(ctx, "early"); err != nil {
		return 0, 0, err
	}
	if err := r.steady(ctx, steady); err != nil {
		return 0, 0, err
	}
	if late, err = r.recoveries(ctx, "late"); err != nil {
		return 0, 0, err
	}
	stop()
	return early, late, r.load.Verify(ctx)
}

// recoveries kills and restarts a TaskManager, and returns the median time until a new write commits.
func (r *s3Run) recoveries(ctx context.Context, when string) (float64, error) {
	victim := r.cluster.TaskManagers[len(r.cluster.TaskManagers)-1]
	var took []float64
	for range scaleKills {
		pause(ctx, scaleLead)
		began := time.Now()
		if err := errors.Join(victim.Kill(), victim.Restart(ctx)); err != nil {
			return 0, err
		}
		limited, cancel := context.WithTimeout(ctx, scaleTimeout)
		_, err := r.load.Probe(limited)
		cancel()
		if err != nil {
			return 0, fmt.Errorf("%s recovery: %w", when, err)
		}
		took = append(took, time.Since(began).Seconds())
	}
	slices.Sort(took)
	r.add(when+" recovery, median", took[scaleKills/2], "s")
	r.add(when+" recovery, longest", took[scaleKills-1], "s")
	return took[scaleKills/2], nil
}

// steady reports the objects, requests and latency while the load runs undisturbed.
func (r *s3Run) steady(ctx context.Context, duration time.Duration) error {
	first, err := r.load.Probe(ctx)
	if err != nil {
		return err
	}
	r.load.Take()
	began := time.Now()
	for period := 1; period <= scalePeriods; period++ {
		from, requests, peak := time.Now(), r.proxy.Requests(), 0
		for time.Since(from) < duration/scalePeriods {
			pause(ctx, time.Second)
			objects, err := r.server.Objects(r.name)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			peak = max(peak, objects)
		}
		r.add(fmt.Sprint("most objects in period ", period), float64(peak), "")
		r.add(fmt.Sprint("S3 requests in period ", period), float64(r.proxy.Requests()-requests)/time.Since(from).Seconds(), "/s")
	}
	last, err := r.load.Probe(ctx)
	latencies, failed := r.load.Take()
	if err != nil || len(latencies) == 0 {
		return errors.Join(err, errors.New("the steady load did not complete"))
	}
	r.add("checkpoints", float64(last-first)/time.Since(began).Seconds(), "/s")
	r.add("p50", latencies[len(latencies)/2].Seconds()*1000, "ms")
	r.add("p99", latencies[len(latencies)*99/100].Seconds()*1000, "ms")
	r.add("failed or unsent writes", float64(failed), "")
	return nil
}
