package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	eraseTogether = 100
	eraseRuns     = 5
	eraseSingly   = 40 // under load
	eraseWriters  = 4
)

// eraseRun is the server of the scenario erase.
type eraseRun struct {
	*restoreRun
	erased int // the keys below it
}

// erase measures erasures in a job with a tenth of -keys values of 1 KB.
func (b *bench) erase(ctx context.Context) (err error) {
	r := &eraseRun{}
	if r.restoreRun, err = b.newRestoreRun(ctx); err != nil {
		return err
	}
	if r.Server, err = b.server(ctx, "erase"); err != nil {
		return err
	}
	defer b.end(r.Server)
	before := len(b.results)
	if _, err := r.importKeys(ctx, b.keys/10); err != nil {
		return err
	}
	b.results = b.results[:before] // the scenario restore reports imports
	if err := r.command(ctx, "resume", restoreJob); err != nil {
		return err
	}
	millis := map[int][]float64{}
	for _, n := range slices.Repeat([]int{1, eraseTogether}, eraseRuns) {
		began, err := machine.ExactCPU(r.PID())
		err = errors.Join(err, r.send(ctx, n))
		time.Sleep(afterChange)
		ended, endErr := machine.ExactCPU(r.PID())
		if err := errors.Join(err, endErr); err != nil {
			return err
		}
		millis[n] = append(millis[n], (ended-began).Seconds()*1000)
		slices.Sort(millis[n])
	}
	one, many := millis[1][eraseRuns/2], millis[eraseTogether][eraseRuns/2]
	b.add("erase: CPU of 1 erasure", one, "ms", "")
	b.add("erase: CPU of 100 erasures sent together", many, "ms", "")
	b.add("erase: CPU of 100 erasures against 1", many/one, "", "<= 3")
	return r.underLoad(ctx)
}

// send erases n keys with concurrent requests, and waits until the job serves the next key.
func (r *eraseRun) send(ctx context.Context, n int) error {
	var group errgroup.Group
	api := apiclient.New(r.URL)
	for range n {
		key := fmt.Sprint(r.erased)
		r.erased++
		group.Go(func() error {
			var result jobmanager.ErasedKeys
			err := api.Post(ctx, apiclient.Path("v1", "jobs", restoreJob, "erasures"), map[string]any{"function": "scale/put", "keys": []string{key}}, &result)
			if err == nil && result.Removed["values"] != 1 {
				err = fmt.Errorf("the erasure of key %s removed %v", key, result.Removed)
			}
			return err
		})
	}
	return errors.Join(group.Wait(), r.check(ctx, int64(r.erased), 0))
}

// underLoad counts the writes without an idempotency key that fail during erasures.
func (r *eraseRun) underLoad(ctx context.Context) error {
	var writers errgroup.Group
	var done atomic.Bool
	var sent, failed atomic.Int64
	for i := range eraseWriters {
		writers.Go(func() error {
			for ; !done.Load(); sent.Add(1) {
				if _, err := r.Invoke(ctx, "scale/put", fmt.Sprint("writer", i), []byte("x")); err != nil {
					failed.Add(1)
				}
			}
			return nil
		})
	}
	err := r.send(ctx, eraseTogether)
	for i := 0; i < eraseSingly && err == nil; i++ {
		err = r.send(ctx, 1)
	}
	done.Store(true)
	if err := errors.Join(err, writers.Wait()); err != nil {
		return err
	}
	for key := range r.erased {
		if value, err := r.Invoke(ctx, "scale/put", fmt.Sprint(key), nil); err != nil || len(value) > 0 {
			return errors.Join(err, fmt.Errorf("erased key %d has %d bytes", key, len(value)))
		}
	}
	r.add("erase: other requests during erasures", float64(sent.Load()), "", "")
	r.add("erase: other requests that failed", float64(failed.Load()), "", "<= 0")
	return nil
}
