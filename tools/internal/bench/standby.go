package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/s3server"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/scale"
)

const (
	// standbyTasks run on three TaskManagers, so each failover has a survivor and a spare.
	standbyTasks = 2
	standbyKills = 5
)

// standby measures a failover on S3, for an empty and a large job, without and with a standby.
func (b *bench) standby(ctx context.Context) error {
	var took [2][2]float64 // by size and standby
	for size, keys := range []int{0, b.standbyKeys} {
		for standby := range 2 {
			var err error
			if took[size][standby], err = b.failoversOnS3(ctx, keys, standby); err != nil {
				return fmt.Errorf("%d keys, standby %d: %w", keys, standby, err)
			}
		}
	}
	b.add("standby: large job against the empty one, both without", took[1][0]/took[0][0], "x", "")
	b.add("standby: large job with a standby against the empty one without", took[1][1]/took[0][0], "x", "<= 1.5")
	b.add("standby: large job against the empty one, both with a standby", took[1][1]/took[0][1], "x", "<= 1.5")
	return nil
}

// failoversOnS3 returns the median time in seconds from a kill until a new write commits.
func (b *bench) failoversOnS3(ctx context.Context, keys, standby int) (median float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, scaleTimeout)
	defer cancel()
	r := &s3Run{name: fmt.Sprintf("standby-%d-%d", standby, keys), add: func(metric string, value float64, unit string) {
		b.add(fmt.Sprintf("standby: %d MB, standby %d, %s", keys/10_000, standby, metric), value, unit, "")
	}}
	objects := filepath.Join(b.dir, r.name+".s3")
	if r.server, err = s3server.Start(ctx, objects); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.server.Stop(), os.RemoveAll(objects)) }()
	if r.proxy, err = s3server.NewProxy(r.server.URL()); err != nil {
		return 0, err
	}
	defer r.proxy.Close()
	r.proxy.Fault = func(request *http.Request) s3server.Fault {
		pause(request.Context(), 20*time.Millisecond+rand.N(10*time.Millisecond))
		return s3server.None
	}
	r.cluster, err = scale.Start(ctx, scale.Config{
		Weir: b.weir, Dir: b.dir, Name: r.name, TaskManagers: 3, Slots: 2, Parallelism: standbyTasks, S3: r.proxy.URL(),
		// All runs get the same delay. The default strategy would skip it only with a standby.
		Spec: fmt.Sprintf("standby: %d, restart: {strategy: fixed-delay, delay: 100ms}", standby),
	})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.cluster.Close()) }()
	r.load = scale.NewLoad(r.cluster.JobManager.URL)
	if err := r.load.WriteBallast(ctx, keys); err != nil {
		return 0, err
	}
	stop := r.load.Start(ctx)
	defer stop()
	var took, requests []float64
	for kill := range standbyKills {
		seconds, rate, err := r.failOver(ctx, kill%standbyTasks, standby*standbyTasks)
		if err != nil {
			return 0, err
		}
		took, requests = append(took, seconds), append(requests, rate)
	}
	stop()
	slices.Sort(took)
	slices.Sort(requests)
	r.add("recovery, median", took[standbyKills/2], "s")
	r.add("recovery, longest", took[standbyKills-1], "s")
	r.add("S3 requests before a kill, median", requests[standbyKills/2], "/s")
	return took[standbyKills/2], errors.Join(r.load.Verify(ctx), r.load.VerifyBallast(ctx, keys))
}

// failOver waits for the standbys, kills a task's TaskManager, and restarts it after the recovery.
func (r *s3Run) failOver(ctx context.Context, task, standbys int) (seconds, requestRate float64, err error) {
	var view jobmanager.JobView
	for view.State != jobmanager.Running || view.Standby != nil && view.Standby.Ready < standbys {
		pause(ctx, tick)
		if err := r.cluster.JobManager.Get(ctx, "/v1/jobs/"+scale.Job, &view); err != nil {
			return 0, 0, err
		}
	}
	number, err := strconv.Atoi(strings.TrimPrefix(view.TaskStates[task].TaskManager, "tm"))
	if err != nil {
		return 0, 0, err
	}
	requests := r.proxy.Requests()
	pause(ctx, scaleLead)
	requestRate = float64(r.proxy.Requests()-requests) / scaleLead.Seconds()
	victim, restarts, began := r.cluster.TaskManagers[number-1], view.Restarts, time.Now()
	if err := victim.Kill(); err != nil {
		return 0, 0, err
	}
	if _, err := r.load.Probe(ctx); err != nil {
		return 0, 0, err
	}
	seconds = time.Since(began).Seconds()
	if err = r.cluster.JobManager.Get(ctx, "/v1/jobs/"+scale.Job, &view); err == nil && view.Restarts == restarts {
		err = fmt.Errorf("task %d had left tm%d before it was killed", task, number)
	}
	return seconds, requestRate, errors.Join(err, victim.Restart(ctx))
}
