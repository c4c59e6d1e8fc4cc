package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	backupWriters = 4
	// backupBaseline is how long writes are measured before the backup, after as long a warm-up.
	backupBaseline = 10 * time.Second
)

// backup compares the latency of writes during a backup of -keys values of 1 KB with that before it.
// It then restores the backup to another server, and checks a sample of the keys.
func (b *bench) backup(ctx context.Context) error {
	r, err := b.newRestoreRun(ctx)
	if err != nil {
		return err
	}
	storage, err := filepath.Abs(filepath.Join(b.dir, "backups"))
	if err != nil {
		return err
	}
	if r.Server, err = b.server(ctx, "backup"); err != nil {
		return err
	}
	err = r.backUpUnderLoad(ctx, storage)
	b.end(r.Server)
	if err != nil {
		return err
	}
	if r.Server, err = b.server(ctx, "backup-restored"); err != nil {
		return err
	}
	defer b.end(r.Server)
	millis, err := medianMillis(1, func(int) error {
		return errors.Join(r.command(ctx, "backups", "restore", "measured", "--storage", storage), r.command(ctx, "resume", restoreJob, "--original-gone"))
	})
	for key := int64(0); key < b.keys && err == nil; key += b.keys/1000 + 1 {
		err = r.check(ctx, key, 0)
	}
	if err == nil {
		b.add("backup: restore and resume", millis, "ms", "")
	}
	return err
}

func (r *restoreRun) backUpUnderLoad(ctx context.Context, storage string) error {
	reported := len(r.results)
	if _, err := r.importKeys(ctx, r.keys); err != nil {
		return err
	}
	r.results = r.results[:reported] // the scenario restore reports imports
	if err := r.command(ctx, "resume", restoreJob); err != nil {
		return err
	}
	idle := func() error { pause(ctx, backupBaseline); return nil }
	var p99 [3]float64
	var started time.Time
	for i, meanwhile := range []func() error{idle, idle, func() error { return r.command(ctx, "backups", "create", "measured", "--storage", storage) }} {
		var err error
		started = time.Now()
		if p99[i], err = r.p99During(ctx, meanwhile); err != nil {
			return err
		}
	}
	r.add("backup: duration", time.Since(started).Seconds()*1000, "ms", "")
	r.add("backup: p99 of writes before it", p99[1], "ms", "")
	r.add("backup: p99 of writes during it", p99[2], "ms", "")
	r.add("backup: p99 during it, against before", p99[2]/p99[1], "", "<= 3")
	return nil
}

// p99During returns the 99th percentile, in milliseconds, of consecutive writes. None may fail.
func (r *restoreRun) p99During(ctx context.Context, meanwhile func() error) (float64, error) {
	var writers errgroup.Group
	var done atomic.Bool
	took := make([][]time.Duration, backupWriters)
	for i := range took {
		writers.Go(func() (err error) {
			for err == nil && (len(took[i]) == 0 || !done.Load()) {
				started := time.Now()
				_, err = r.Invoke(ctx, "scale/put", fmt.Sprint("writer", i), []byte("x"))
				took[i] = append(took[i], time.Since(started))
			}
			return err
		})
	}
	err := meanwhile()
	done.Store(true)
	err = errors.Join(err, writers.Wait())
	all := slices.Sorted(slices.Values(slices.Concat(took...)))
	return all[len(all)*99/100].Seconds() * 1000, err
}
