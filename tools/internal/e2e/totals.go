package main

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// checkTotals verifies that the job accounts for each record of its input topic exactly once.
func (w *world) checkTotals(ctx context.Context, records int) error {
	var job jobmanager.JobView
	if err := w.withLeader(ctx, func() error { return w.server.Get(ctx, "/v1/jobs/"+workload.Job, &job) }); err != nil {
		return err
	}
	if job.Totals == nil {
		return fmt.Errorf("job %s has no totals", job.Name)
	}
	delivered := 0
	for id, in := range job.Totals.Ingresses {
		if !in.Balanced() {
			return fmt.Errorf("the totals of ingress %s do not add up: %+v", id, in)
		}
		delivered += int(in.Delivered)
	}
	if delivered > records || delivered < records && !job.Totals.Incomplete {
		return fmt.Errorf("the input has %d records, but the totals are %+v", records, *job.Totals)
	}
	return nil
}
