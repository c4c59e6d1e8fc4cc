package main

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// aligned compares the checkpoints of a job under backpressure: all tasks read records, and one
// owns their keys. The output is at-most-once, so checkpoints hold only state and messages.
func (b *bench) aligned(ctx context.Context) error {
	for _, run := range []struct{ name, settings string }{{"unaligned", ""}, {"aligned", ", aligned: true"}} {
		j := job{name: run.name, parallelism: 4, interval: "100ms" + run.settings, delivery: "at-most-once", kafka: true}
		k, err := b.filled(ctx, j.in(), ownedByFirstTask(j.parallelism))
		if err != nil {
			return err
		}
		defer k.Close()
		timings := map[uint64]jobmanager.CheckpointTiming{}
		found, err := b.drainBeside(ctx, k, j, func(ctx context.Context, s *binary.Server) error {
			return collectTimings(ctx, s, j.name, timings)
		})
		if err := errors.Join(err, k.drop(ctx, j.in())); err != nil {
			return err
		}
		if len(timings) == 0 {
			return errors.New("the run ended before a checkpoint was seen; raise -records")
		}
		var bytes, millis float64
		for _, t := range timings {
			bytes, millis = bytes+float64(t.Bytes), millis+t.TotalMillis
		}
		name, n := "backpressure, "+run.name+": ", float64(len(timings))
		b.add(name+"mean checkpoint size", bytes/n/1000, "KB", "")
		b.add(name+"mean checkpoint duration", millis/n, "ms", "")
		b.add(name+"records per second", found.perSecond, "1/s", "")
	}
	return nil
}

// collectTimings adds a job's checkpoints to timings, by number, until ctx is done.
func collectTimings(ctx context.Context, s *binary.Server, job string, timings map[uint64]jobmanager.CheckpointTiming) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
		var stats jobmanager.CheckpointStats
		if err := s.Get(context.WithoutCancel(ctx), "/v1/jobs/"+job+"/checkpoint-stats", &stats); err != nil {
			return err
		}
		for _, t := range stats.Recent {
			timings[t.Number] = t
		}
	}
	return nil
}

// ownedByFirstTask draws from those of 1,000 keys that task 0 owns.
func ownedByFirstTask(tasks int) func() []byte {
	const groups = functions.DefaultKeyGroups
	next := uniform(1000)
	return func() []byte {
		for {
			if key := next(); functions.Owner(functions.GroupOf(functions.Hash(key), groups), groups, tasks) == 0 {
				return key
			}
		}
	}
}
