package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/internal/tools/bench/machine"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// sleep measures the memory of jobs that have scaled to zero while watching a topic. It compares
// -jobs of them with twice as many, so that the server's fixed costs cancel out.
func (b *bench) sleep(ctx context.Context) error {
	s, err := b.server(ctx, "sleep", fmt.Sprintf("WEIR_SLOTS=%d", 2*b.jobs))
	if err != nil {
		return err
	}
	defer b.end(s)
	k, err := dial(b.kafka)
	if err != nil {
		return err
	}
	defer k.Close()
	var used [2]machine.Usage
	for round := range used {
		j := job{parallelism: 1, interval: "auto", delivery: "exactly-once", kafka: true, sleeps: true}
		for i := range b.jobs {
			j.name = fmt.Sprintf("sleep-%d-%d", round, i)
			if err := errors.Join(k.CreateWith(ctx, j.in(), 1), k.CreateWith(ctx, j.out(), 1), b.deploy(ctx, s, j)); err != nil {
				return err
			}
			if err := post(ctx, http.DefaultClient, s.DataPlane+j.path("hit", "once"), "1"); err != nil {
				return err
			}
		}
		if err := s.WaitJob(ctx, j.name, func(v *jobmanager.JobView) bool { return v.State == jobmanager.Sleeping }); err != nil {
			return err
		}
		if used[round], err = b.resting(ctx, s.PID(), fmt.Sprintf("%d sleeping jobs", (round+1)*b.jobs), "", ""); err != nil {
			return err
		}
	}
	b.add("idle: memory per further sleeping job", (used[1].Resident-used[0].Resident)/1e6/float64(b.jobs), "MB", "<= 0.1")
	return nil
}
