package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

// The size of both systems' clusters. A job takes every slot.
const (
	clusterHosts = 2
	clusterSlots = 2
)

// flinkCluster is a JobManager followed by its TaskManagers.
type flinkCluster []process

func (c flinkCluster) pid() int { return c[0].pid() }

func (c flinkCluster) pids() (all []int) {
	for _, p := range c {
		all = append(all, p.pid())
	}
	return all
}

func (c flinkCluster) ended() (err error) {
	for _, p := range c {
		err = errors.Join(err, p.ended())
	}
	return err
}

func (c flinkCluster) stop() (err error) {
	for _, p := range c {
		err = errors.Join(err, p.stop())
	}
	return err
}

// startCluster runs Flink's Mix class once for each process of a standalone cluster.
func (j *javaSystem) startCluster(ctx context.Context, a assignment) (process, error) {
	free, err := loopback.Free(2)
	if err != nil {
		return nil, err
	}
	_, rpc, _ := strings.Cut(free[0], ":")
	_, rest, _ := strings.Cut(free[1], ":")
	var c flinkCluster
	for i := range 1 + clusterHosts {
		member, role := a, "jobmanager"
		if i > 0 {
			member.dir, role = filepath.Join(a.dir, fmt.Sprint("tm", i)), "taskmanager"
		}
		if err := os.MkdirAll(member.dir, 0o755); err != nil {
			return nil, errors.Join(err, c.stop())
		}
		p, err := j.with("-Drole="+role, "-Dflink.jobmanager.rpc.port="+rpc, "-Dflink.rest.port="+rest, "-Dflink.io.tmp.dirs="+member.dir,
			"-Dflink.execution.checkpointing.dir=file://"+filepath.Join(a.dir, "state"),
			fmt.Sprint("-Dflink.taskmanager.numberOfTaskSlots=", clusterSlots)).start(ctx, member)
		if err != nil {
			return nil, errors.Join(err, c.stop())
		}
		c = append(c, p)
	}
	return c, nil
}

// runCluster starts a Weir cluster with one job.
func (w *weirSystem) runCluster(ctx context.Context, a assignment, job string, profiles *profiler) (process, error) {
	if err := w.writeJob(a.dir, job); err != nil {
		return nil, err
	}
	c, err := binary.StartCluster(ctx, binary.ClusterConfig{
		Path: w.binary, Dir: a.dir, Kafka: a.brokers, TaskManagers: clusterHosts, Slots: clusterSlots,
		Customize: func(m *binary.Member) (err error) {
			m.Env, err = profiles.enable(m.Role.Name(m.Index))
			return err
		},
	})
	if err != nil {
		return nil, err
	}
	if err := c.JobManagers[0].Deploy(ctx, a.dir, a.id); err != nil {
		return nil, errors.Join(fmt.Errorf("%w; see %s", err, a.dir), c.Close())
	}
	return weirCluster{c, a.dir}, nil
}

type weirCluster struct {
	*binary.Cluster
	dir string
}

func (c weirCluster) pid() int { return c.JobManagers[0].PID() }

func (c weirCluster) pids() (all []int) {
	for _, s := range c.Servers() {
		all = append(all, s.PID())
	}
	return all
}

func (c weirCluster) ended() error {
	for _, s := range c.Servers() {
		if s.Ended() {
			return fmt.Errorf("a process of the cluster exited; see %s", c.dir)
		}
	}
	return nil
}

func (c weirCluster) stop() error { return c.Close() }
