package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func (b *backupCommands) restore() *cobra.Command {
	var selection backup.Selection
	var jobs []string
	cmd := &cobra.Command{
		Use: "restore NAME", Short: "Restore a backup, with its jobs paused",
		Long: `Adds the jobs, tokens, policies, quotas and audit entries that this installation lacks, and changes
nothing that it has. With --namespace, it restores only that namespace.

Restored jobs touch nothing outside Weir, so you can read their state and delete them while the
original runs. weir backups resume starts them.`,
		Example: "  weir backups restore 20270103T020000Z --storage s3://acme-backups/weir --dry-run",
		Args:    arguments(1, 1),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var plan backup.RestorePlan
			if len(jobs) > 1 {
				return usererr.Usagef("--job takes one job; run the restore once for each")
			}
			selection.Job, selection.Namespace = strings.Join(jobs, ""), api.Namespace
			if err := b.withProgress("restoring "+args[0], func() error { return api.Post(ctx, b.path(args[0], ":restore"), selection, &plan) }); err != nil {
				return err
			}
			b.warn(plan.Warnings...)
			for _, line := range unsavedJobs(plan.Failed) {
				b.warn("the backup lacks job " + line + "; restore it from an earlier backup with --job")
			}
			return b.show(plan, func(t *table) {
				restorePlanRows(t, &plan)
				if plan.DryRun {
					t.row("not verified", "a dry run does not verify the backup's files; run "+b.verifyCommand(args[0]))
				}
			})
		}),
	}
	cmd.Flags().StringArrayVar(&jobs, "job", nil, "restore only this job, with the policy and quota of its namespace")
	cmd.Flags().BoolVar(&selection.DryRun, "dry-run", false, "print the plan without verifying the files, and change nothing")
	return cmd
}

func (b *backupCommands) verifyCommand(name string) string {
	if b.storage == "" {
		return "weir backups verify " + shellWord(name)
	}
	return "weir backups verify " + shellWord(name) + " --storage " + shellWord(b.storage)
}

func restorePlanRows(t *table, p *backup.RestorePlan) {
	for i := range p.Jobs {
		restoredJobRows(t, &p.Jobs[i])
	}
	for _, name := range p.Exist {
		t.row("exists", name+" is not changed; to replace it, stop and delete it first")
	}
	done := "restored"
	if p.DryRun {
		done = "would restore"
	}
	t.row(done, fmt.Sprintf("jobs: %d, tokens: %d, policies: %d, quotas: %d, audit entries: %d", len(p.Jobs), p.Tokens, p.Policies, p.Quotas, p.AuditEntries))
	if p.Tokens > 0 {
		t.row("check", "tokens that the original revoked after the backup are valid again: weir token list")
	}
	if len(p.Jobs) > 0 && !p.DryRun {
		t.row("next", "the jobs are paused; if the original is gone, run weir backups resume --original-gone")
	}
}

func restoredJobRows(t *table, p *backup.JobPlan) {
	state := "running"
	if !p.Runs {
		state = "not running"
	}
	t.row("job", fmt.Sprintf("%s in namespace %s, %s at %s; requests that it answered later are lost", qualified.Name(p.Name), p.Namespace, state, backupTime(p.Time)))
	list := func(label string, items []string, consequence string) {
		if len(items) > 0 {
			t.row("  "+label, strings.Join(items, ", ")+consequence)
		}
	}
	if p.StartedBy != "" {
		t.row("  owned", "after the confirmation, it "+ownerDecides(p))
	}
	list("needs", p.Needs, "")
	list("reads again", p.Rereads, ": the records since then; timers and expiry wait for them, and requests too if the job has a TTL")
	list("schedules", p.Schedules, ": the runs since then count as missed, and may run again")
	list("new snapshot", p.NewSnapshots, ": every row is sent again, and rows that were deleted since then get no message; needs --new-snapshot")
	for _, line := range p.LostInput {
		t.row("  lost input", line+"; choose a start with --start-from")
	}
	for _, line := range p.Unchecked {
		t.row("  not checked", line)
	}
	list("repeats output", p.Egresses, ": the output of records and timers since then is written again")
	keys := ": calls that records and timers have caused since then get new idempotency keys, and can pay twice; needs --hold-calls or --accept-repeats"
	if p.DerivesKeys {
		keys = ": an identical call of a record or timer has its earlier idempotency key; any other, such as one with a timestamp, can pay twice; to decide each, add --hold-calls"
	}
	if p.HoldsCalls {
		list("holds calls", p.Services, ": the original may have made any call that new input has not caused, so you decide each with weir calls")
	} else {
		list("repeats calls", p.Services, keys)
	}
	list("client retries", p.Services, ": a lost request that is sent again can pay twice, unless the job has compatibility 0.6.0, "+
		"the request has its earlier Idempotency-Key on the same day (UTC), the call is identical, "+
		"and the job has had no undo or other restore since the backup")
	list("before resuming", p.Services, ": get their records since the backup, and either stop clients from repeating those requests, or reverse the duplicates later")
}

func ownerDecides(p *backup.JobPlan) string {
	return "starts if " + p.StartedBy + " exists and wants it running"
}

func (b *backupCommands) startEmpty() *cobra.Command {
	return &cobra.Command{
		Use: "start-empty JOB@NAMESPACE", Short: "Let a Kubernetes resource create its lost job without state",
		Long: `A WeirJob waits if its job is in a backup of another installation. This command lets it create an empty
job instead, which reads its input from the startup position, and can repeat all its output and calls.
The backups are not changed.`,
		Example: "  weir backups start-empty counter@shop", Args: arguments(1, 1),
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var found backup.Missing
			job := b.qualify(args[0])
			if err := api.Post(ctx, b.path("", ":start-empty", "job", job), nil, &found); err != nil {
				return err
			}
			return b.show(found, func(t *table) { t.row("recorded", "the resource of "+job+" may create it without state") })
		}),
	}
}

func confirmationFlags(cmd *cobra.Command, c *backup.Confirmation) {
	cmd.Flags().BoolVar(&c.OriginalGone, "original-gone", false, "confirm that the job from which the backup was taken can never run again")
	cmd.Flags().BoolVar(&c.NewSnapshot, "new-snapshot", false, "accept that a restored PostgreSQL ingress reads all rows again, and misses those that were deleted")
	cmd.Flags().BoolVar(&c.AcceptRepeats, "accept-repeats", false, "send the service calls that a restored job repeats, although it can pay twice; ends holding only for jobs that you name")
	cmd.Flags().BoolVar(&c.HoldCalls, "hold-calls", false, "hold the service calls that a restored job may repeat, as with compatibility 0.7.0")
	cmd.Flags().StringVar(&c.StartFrom, "start-from", "", "where a restored job reads the partitions that Kafka has lost: earliest, latest or a time in RFC 3339")
}

func (b *backupCommands) resume() *cobra.Command {
	var confirmation backup.Confirmation
	cmd := &cobra.Command{
		Use: "resume [JOB...] --original-gone", Short: "Start the restored jobs",
		Long: `Returns each restored job, or the named ones, to its desired state in the backup. A job that was paused
or stopped then stays so, and can be resumed as usual. Without --original-gone, it prints the plan.
A job that a Kubernetes resource owns starts only if that resource exists and wants it running.

A job with compatibility 0.7.0 or --hold-calls holds each service call that the original may have made.
--accept-repeats sends those calls instead, but only for the jobs that you name.

Two copies of a job interrupt each other, and both call its services. Stop the original first.`,
		Example: "  weir backups resume --original-gone\n  weir backups resume orders --original-gone --start-from earliest",
		RunE: b.run(func(ctx context.Context, api *apiclient.Client, names []string) (err error) {
			named := len(names) > 0
			if !named {
				if names, err = unconfirmedJobs(ctx, api); err != nil {
					return err
				}
			}
			confirmation.DryRun = !confirmation.OriginalGone
			plans, errs := []backup.JobPlan{}, []error{}
			for _, name := range names {
				plan, err := confirmRestore(ctx, api, name, confirmation, named)
				if err != nil {
					errs = append(errs, fmt.Errorf("%s: %w", name, err))
					continue
				}
				plans = append(plans, plan)
			}
			for i := 0; i < len(plans) && !confirmation.DryRun; i++ {
				if plans[i].Starts() {
					job, err := api.WaitForJob(ctx, settleTimeout, qualified.Join(qualified.Name(plans[i].Name), plans[i].Namespace), false)
					if err == nil {
						err = checkOutcome("resume", &job)
					}
					errs = append(errs, err)
				}
			}
			if err := b.show(plans, func(t *table) { resumedRows(t, plans, confirmation.DryRun) }); err != nil {
				return err
			}
			return resumeOutcome(slices.DeleteFunc(errs, func(err error) bool { return err == nil }), len(names), confirmation.DryRun)
		}),
	}
	confirmationFlags(cmd, &confirmation)
	return cmd
}

// confirmRestore confirms one job. Unless the user has named it, --accept-repeats does not apply to a
// job that would hold its calls.
func confirmRestore(ctx context.Context, api *apiclient.Client, job string, c backup.Confirmation, named bool) (plan backup.JobPlan, _ error) {
	route := apiclient.JobAction(job, "confirm-restore")
	if c.AcceptRepeats && !named {
		var without backup.JobPlan
		if err := api.Post(ctx, route, backup.Confirmation{HoldCalls: c.HoldCalls, DryRun: true}, &without); err != nil {
			return plan, err
		}
		c.AcceptRepeats = !without.HoldsCalls
	}
	err := api.Post(ctx, route, c, &plan)
	return plan, err
}

func unconfirmedJobs(ctx context.Context, api *apiclient.Client) (names []string, _ error) {
	var jobs []jobmanager.JobView
	if err := api.Get(ctx, &jobs, "v1", "jobs"); err != nil {
		return nil, err
	}
	for i := range jobs {
		if jobs[i].UnconfirmedBackup != "" {
			names = append(names, jobs[i].Name)
		}
	}
	if len(names) == 0 {
		return nil, usererr.New("no restored job awaits confirmation", "see weir jobs")
	}
	return names, nil
}

func resumedRows(t *table, plans []backup.JobPlan, dryRun bool) {
	for i := range plans {
		switch p := &plans[i]; {
		case dryRun:
			restoredJobRows(t, p)
		case p.StartedBy != "":
			t.row("confirmed", p.Name+", which "+ownerDecides(p))
		case p.Runs:
			t.row("resumed", p.Name)
		default:
			t.row("confirmed", p.Name+", which was not running in the backup")
		}
		if p := &plans[i]; p.HoldsCalls && !dryRun {
			heldAfterBackupRow(t, p.Name)
		}
	}
}

func heldAfterBackupRow(t *table, job string) {
	t.row("  holds calls", fmt.Sprintf("that the original may have made; see weir calls list %s and weir restore-report %[1]s", job))
}

func resumeOutcome(errs []error, jobs int, dryRun bool) error {
	switch {
	case len(errs) == 1:
		return errs[0]
	case len(errs) > 1:
		return usererr.New(fmt.Sprintf("%d of %d jobs cannot be resumed", len(errs), jobs), strings.Split(errors.Join(errs...).Error(), "\n")...)
	case dryRun:
		return usererr.New("nothing was started", "if the original can never run again, add --original-gone")
	}
	return nil
}

func resumeCommand(s *shell) *cobra.Command {
	var confirmation backup.Confirmation
	cmd := jobActionCommand(s, "resume", "Resume a paused or stopped job", "A job that was restored from a backup needs --original-gone.", "resumed")
	confirmationFlags(cmd, &confirmation)
	var plan backup.JobPlan
	confirm := s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) (err error) {
		plan, err = confirmRestore(ctx, api, args[0], confirmation, true)
		if err != nil || plan.Runs {
			return err
		}
		return api.Post(ctx, apiclient.JobAction(args[0], "resume"), nil, nil)
	})
	resume := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if confirmation == (backup.Confirmation{}) {
			return resume(cmd, args)
		}
		if err := confirm(cmd, args); err != nil {
			return err
		}
		if plan.StartedBy != "" {
			return s.show(plan, func(t *table) { resumedRows(t, []backup.JobPlan{plan}, false) })
		}
		return s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			job, err := api.WaitForJob(ctx, settleTimeout, args[0], false)
			if err == nil {
				err = checkOutcome("resume", &job)
			}
			if err != nil {
				return err
			}
			return s.show(job, func(t *table) {
				t.row("resumed", fmt.Sprintf("%s version %d, %s", job.Name, job.Version, job.State))
				if plan.HoldsCalls {
					heldAfterBackupRow(t, job.Name)
				}
			})
		})(cmd, args)
	}
	return cmd
}
