package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/scale"
)

// scaleTasks measures how the CPU time of a checkpoint grows with the tasks on 4 TaskManagers.
func (b *bench) scaleTasks(ctx context.Context) error {
	single64, loaded64, err := b.checkpointCosts(ctx, 64)
	if err != nil {
		return err
	}
	single256, loaded256, err := b.checkpointCosts(ctx, 256)
	if err != nil {
		return err
	}
	b.add("scale-tasks: 256 against 64, one request", single256/single64, "x", "<= 4.5")
	b.add("scale-tasks: 256 against 64, under load", loaded256/loaded64, "x", "<= 4.5")
	return nil
}

// checkpointCosts returns the CPU milliseconds per checkpoint with one request each, and under load.
func (b *bench) checkpointCosts(ctx context.Context, tasks int) (single, loaded float64, err error) {
	c, err := scale.Start(ctx, scale.Config{
		Weir: b.weir, Dir: b.dir, Name: fmt.Sprint("scale-tasks-", tasks), TaskManagers: 4, Slots: tasks / 4, Spec: "keyGroups: 256",
	})
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	writes := scale.NewLoad(c.JobManager.URL)
	if err := writes.Fill(ctx); err != nil {
		return 0, 0, err
	}
	pause(ctx, scaleLead) // for the compaction of those writes
	if single, err = b.checkpointCost(ctx, c, writes); err != nil {
		return 0, 0, err
	}
	stop := writes.Start(ctx)
	loaded, err = b.checkpointCost(ctx, c, writes)
	stop()
	if err = errors.Join(err, writes.Verify(ctx)); err != nil {
		return 0, 0, err
	}
	b.add(fmt.Sprintf("scale-tasks: CPU per checkpoint at %d tasks, one request", tasks), single, "ms", "")
	b.add(fmt.Sprintf("scale-tasks: CPU per checkpoint at %d tasks, under load", tasks), loaded, "ms", "")
	return single, loaded, nil
}

// checkpointCost sends one write after another, and returns the CPU milliseconds per checkpoint.
func (b *bench) checkpointCost(ctx context.Context, c *scale.Cluster, writes *scale.Load) (float64, error) {
	const minCheckpoints = 12
	first, err := writes.Put(ctx, 0)
	if err != nil {
		return 0, err
	}
	before, err := c.Usage()
	last := first
	for key, began := 0, time.Now(); err == nil && (time.Since(began) < b.measured() || last < first+minCheckpoints); key++ {
		last, err = writes.Put(ctx, key%scale.Keys)
	}
	if err != nil {
		return 0, err
	}
	after, err := c.Usage()
	return 1000 * (after.CPU - before.CPU) / float64(last-first), err
}
