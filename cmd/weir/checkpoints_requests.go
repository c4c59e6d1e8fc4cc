package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func checkpointsRequestsCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:               "requests JOB",
		Short:             "Show a job's S3 requests and its request budget",
		Example:           "  weir checkpoints requests ad-billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			u, err := storageUsage(ctx, api, args[0])
			if err != nil {
				return err
			}
			return s.show(u, func(t *table) {
				if u == nil {
					t.row("the server has counted no S3 requests for this job")
					return
				}
				t.row(requestRate(u))
				t.row("WRITES", "READS", "LISTS", "DELETES")
				t.row(count(u.Requests.Write), count(u.Requests.Read), count(u.Requests.List), count(u.Requests.Delete))
			})
		}),
	}
}

// storageUsage returns nil unless the job's checkpoints are on S3.
func storageUsage(ctx context.Context, api *apiclient.Client, job string) (*jobmanager.StorageUsage, error) {
	var stats jobmanager.CheckpointStats
	err := api.Get(ctx, &stats, "v1", "jobs", job, "checkpoint-stats")
	return stats.Storage, err
}

func requestRate(u *jobmanager.StorageUsage) string {
	rate := fmt.Sprintf("%.1f S3 requests per second", u.RequestsPerSecond)
	switch {
	case u.Budget == 0:
		return rate + "; no budget applies"
	case u.Limiting:
		return fmt.Sprintf("%s; the budget of %d is delaying checkpoints (see --s3-request-budget)", rate, u.Budget)
	}
	return fmt.Sprintf("%s; the budget of %d is not delaying checkpoints", rate, u.Budget)
}
