package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// cluster kills one of three TaskManagers, and measures until all of its jobs have replied.
func (b *bench) cluster(ctx context.Context) (err error) {
	jobs, err := b.newJobs(ctx, counterInTypeScript, b.jobs*9/10)
	if err != nil {
		return err
	}
	c, err := binary.StartCluster(ctx, binary.ClusterConfig{Path: b.weir, Dir: filepath.Join(b.dir, "cluster"), TaskManagers: 3})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	leader := c.JobManagers[0]
	leader.DataPlane = leader.URL // a JobManager takes invocations on its control port
	if err := errors.Join(deployAll(ctx, leader, jobs), callAll(ctx, jobs)); err != nil {
		return err
	}
	var lost []*job
	for _, j := range jobs {
		var view jobmanager.JobView
		if err := leader.Get(ctx, j.path(), &view); err != nil {
			return err
		}
		if len(view.TaskStates) == 1 && view.TaskStates[0].TaskManager == binary.TaskManager.Name(0) {
			lost = append(lost, j)
		}
	}
	if len(lost) == 0 {
		return errors.New("the first TaskManager has no jobs")
	}
	killed := time.Now()
	if err := c.TaskManagers[0].Kill(); err != nil {
		return err
	}
	if err := forEach(ctx, lost, func(ctx context.Context, j *job) error { return j.callUntilDone(ctx) }); err != nil {
		return err
	}
	took := time.Since(killed)
	if err := callAll(ctx, jobs); err != nil {
		return err
	}
	b.report(fmt.Sprintf("From killing one of 3 TaskManagers until its %d jobs have replied, s", len(lost)), took.Seconds(), "", 0)
	return nil
}
