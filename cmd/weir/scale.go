package main

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func scaleCommand(s *shell) *cobra.Command {
	var parallelism int
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "scale JOB --parallelism N",
		Short: "Change the parallelism of a running job",
		Long: `Prints which state will move, takes a final checkpoint and restarts the job with N tasks. No input
is read twice. The change is a new version, so weir rollback undoes it. Later deployments keep the
parallelism unless module.yaml sets it.`,
		Example:           "  weir scale ad-billing --parallelism 4 --dry-run\n  weir scale ad-billing --parallelism 4",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if parallelism < 1 {
				return usererr.Usagef("--parallelism is required and must be at least 1")
			}
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			api, err := s.api()
			if err != nil {
				return err
			}
			path, wanted := apiclient.JobAction(args[0], "scale"), map[string]int{"parallelism": parallelism}
			var plan, d deployed
			if err := api.Call(ctx, http.MethodPost, path+"?dryRun=true", wanted, &plan.DeployedView); err != nil {
				return err
			}
			plan.Waiting = plan.DeployedView.Waiting
			if dryRun {
				return s.show(plan, func(t *table) { deployedRows(t, &plan); moveRows(t, &plan.DeployedView) })
			}
			if s.output == "table" {
				if err := s.show(plan, func(t *table) { moveRows(t, &plan.DeployedView) }); err != nil {
					return err
				}
			}
			err = s.withProgress("scaling "+args[0], func() error {
				if err := api.Call(ctx, http.MethodPost, path, wanted, &d.DeployedView); err != nil {
					return err
				}
				d.Plan = plan.Plan
				job, err := api.WaitForJob(ctx, settleTimeout, args[0], false)
				if d.Waiting = job.Waiting; d.Waiting == "" && job.State != jobmanager.Running {
					d.State, d.Error = string(job.State), job.Error
				}
				return err
			})
			if err != nil {
				return err
			}
			if err := s.show(d, func(t *table) { deployedRows(t, &d) }); err != nil {
				return err
			}
			return d.checkOutcome()
		},
	}
	cmd.Flags().IntVar(&parallelism, "parallelism", 0, "number of tasks")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the plan without changing the job")
	return cmd
}

// shownMoves is how many ranges of key groups are listed: a screen has room for them.
const shownMoves = 20

// moveRows prints where a scale moves the state of a running job.
func moveRows(t *table, d *jobmanager.DeployedView) {
	if d.Waiting != "" {
		t.row("waiting for", d.Waiting)
	}
	if d.Plan == nil {
		return
	}
	t.row("state stays", size(d.Plan.Stays))
	for i, m := range d.Plan.Moves {
		if i == shownMoves {
			t.row("", fmt.Sprintf("and %d more ranges, which --output json lists", len(d.Plan.Moves)-i))
			break
		}
		t.row("state moves", fmt.Sprintf("%s of key groups %d to %d, from %s to %s", size(m.Bytes), m.First, m.Last, m.From, m.To))
	}
}
