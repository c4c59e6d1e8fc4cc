package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func workflowsAcceptCommand(s *shell) *cobra.Command {
	var a jobmanager.Acceptance
	cmd := &cobra.Command{
		Use:   "accept TYPE --ignored FIELD --defaulted FIELD",
		Short: "Declare that an ignored and a missing field are not a rename",
		Long: `A run pauses if it would ignore one field of a value from other code, and default another. If the
two are unrelated, accept the pair for all runs of the workflow, also future ones. The paused runs
resume, and read the default. The job's tasks restart from a checkpoint for this.
weir jobs JOB lists the accepted pairs.`,
		Example: `  weir workflows accept shop/order --ignored '$.note' --defaulted '$.coupon'`,
		Args:    arguments(1, 1),
	}
	cmd.Flags().StringArrayVar(&a.Ignored, "ignored", nil, "a `FIELD` that the value has and the run ignores; can be repeated")
	cmd.Flags().StringArrayVar(&a.Defaulted, "defaulted", nil, "a `FIELD` that the run reads and the value lacks; can be repeated")
	cmd.Flags().BoolVar(&a.Revoke, "revoke", false, "check these pairs again")
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, _ []string) error {
		if len(a.Ignored) == 0 || len(a.Defaulted) == 0 {
			return usererr.Usagef("pass --ignored and --defaulted; weir workflows describe shows the command for a paused run")
		}
		var done jobmanager.AcceptedFields
		if err := s.withProgress("waiting for the runs", func() error { return target.api.Post(ctx, target.path("/accept"), a, &done) }); err != nil {
			return err
		}
		return s.show(done, func(t *table) {
			if a.Revoke {
				t.row("revoked", plural(done.Changed, "pair"))
				return
			}
			t.row("accepted", plural(done.Changed, "new pair"))
			t.row("resumed", plural(done.Resumed, "run"))
			if done.Paused > 0 {
				t.row("paused again", plural(done.Paused, "run")+"; weir workflows list --status paused shows why")
			}
		})
	})
}

func acceptedPairText(p jobmanager.AcceptedPair) string {
	return "runs of " + p.Workflow + " ignore " + p.Ignored + " and default " + p.Defaulted
}
