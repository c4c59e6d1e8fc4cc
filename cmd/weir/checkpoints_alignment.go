package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func checkpointsHistoryCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:               "history JOB",
		Short:             "Show the duration, alignment and in-flight bytes of the last 30 checkpoints",
		Example:           "  weir checkpoints history ad-billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var stats jobmanager.CheckpointStats
			if err := api.Get(ctx, &stats, "v1", "jobs", args[0], "checkpoint-stats"); err != nil {
				return err
			}
			return s.show(stats, func(t *table) {
				t.row("CHECKPOINT", "TIME", "DURATION", "WRITTEN", "ALIGNMENT", "IN FLIGHT")
				for i := range stats.Recent {
					c := &stats.Recent[i]
					t.row(append([]any{count(c.Number), clock(c.Time), fmt.Sprintf("%.1f ms", c.TotalMillis), size(c.Bytes)}, alignmentCells(c.Alignment)...)...)
				}
				t.row(fmt.Sprintf("%d completed, %d failed; %d aligned, %d fell back to unaligned", stats.Completed, stats.Failed, stats.Aligned, stats.Fallbacks))
			})
		}),
	}
}

// alignmentCells returns the columns ALIGNMENT and IN FLIGHT.
func alignmentCells(a jobmanager.AlignmentView) []any {
	switch a.Mode {
	case "":
		return []any{"-", "-"}
	case "unaligned":
		return []any{a.Mode, size(a.InFlightBytes)}
	}
	return []any{fmt.Sprintf("%s after %.1f ms", a.Mode, a.Millis), size(a.InFlightBytes)}
}

// triedAlignment reports whether a checkpoint was aligned or fell back.
func triedAlignment(c jobmanager.CheckpointView) bool {
	return c.Alignment.Mode != "" && c.Alignment.Mode != "unaligned"
}
