package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// standing is what a run without faults has to leave as it is. A JobManager ends when it leads no more, so the lead cannot go and
// come back unseen.
type standing struct {
	leaders   []string // names
	processes []int    // ids
	attempt   uint64   // of the job; no task starts again within one
}

// unchanged runs something, and fails when the cluster has changed by itself meanwhile.
func (w *world) unchanged(ctx context.Context, run func() error) error {
	before, err := w.stands(ctx)
	if err != nil {
		return err
	}
	if err := run(); err != nil {
		return err
	}
	after, err := w.stands(ctx)
	if err != nil {
		return err
	}
	say("who leads and the attempt of the job: %v and %d at first, %v and %d at last", before.leaders, before.attempt, after.leaders, after.attempt)
	return before.changed(after)
}

func (w *world) stands(ctx context.Context) (s standing, err error) {
	if err := w.findLeader(ctx); err != nil {
		return s, err
	}
	for n, jm := range w.cluster.JobManagers {
		if leads(ctx, jm) {
			s.leaders = append(s.leaders, binary.JobManager.Name(n))
		}
	}
	for _, p := range w.cluster.Servers() {
		if !p.Ended() {
			s.processes = append(s.processes, p.PID())
		}
	}
	var job jobmanager.JobView
	if err := w.server.Get(ctx, "/v1/jobs/"+workload.Job, &job); err != nil {
		return s, fmt.Errorf("look at the job: %w", err)
	}
	s.attempt = job.Attempt
	return s, nil
}

func (s standing) changed(after standing) error {
	var errs []error
	if !slices.Equal(s.leaders, after.leaders) {
		errs = append(errs, fmt.Errorf("without a fault the lead has gone from %v to %v", s.leaders, after.leaders))
	}
	if !slices.Equal(s.processes, after.processes) {
		errs = append(errs, errors.New("without a fault a process has ended: its log tells which one, and why"))
	}
	if s.attempt != after.attempt {
		errs = append(errs, fmt.Errorf("without a fault tasks have started again: attempt %d has become %d", s.attempt, after.attempt))
	}
	return errors.Join(errs...)
}
