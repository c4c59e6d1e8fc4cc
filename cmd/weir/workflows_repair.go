package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const newKeysUsage = "requests and children that must take effect again: all, none, or `STEPS` such as 2,5"

const forceUsage = "also if the current code loses a field of the run's input, signals or results"

func workflowsMoveCommand(s *shell) *cobra.Command {
	how := jobmanager.Repair{Move: true}
	cmd := &cobra.Command{
		Use:   "move TYPE [KEY]",
		Short: "Move runs from earlier code to the current code",
		Long: `Moves and resumes each selected run that the current code can replay, and lists the others. No step
is repeated. A replay cannot show that values keep their meaning, as when euros become cents.`,
		Example: `  weir workflows move shop/checkout --all --dry-run
  weir workflows move shop/checkout --module sha256:3f9a1c20`,
	}
	cmd.Flags().BoolVar(&how.Force, "force", false, forceUsage)
	cmd.Flags().BoolVar(&how.Finished, "finished", false, "also move finished runs, whose code still answers queries")
	return withRepair(s, cmd, &how, "moved")
}

func workflowsRestartCommand(s *shell) *cobra.Command {
	var how jobmanager.Repair
	cmd := &cobra.Command{
		Use:   "restart TYPE [KEY]",
		Short: "Start a run again from its input, with the newest version",
		Long: `Discards all steps of a run, even a finished one. Function calls and messages take effect again.
Identical requests keep their idempotency keys. Use --dry-run first.`,
		Example: `  weir workflows restart shop/checkout order-17 --new-keys 2,5
  weir workflows restart shop/checkout --status failed --dry-run`,
	}
	cmd.Flags().StringVar(&how.NewKeys, "new-keys", "", newKeysUsage)
	cmd.Flags().BoolVar(&how.Force, "force", false, forceUsage)
	return withRepair(s, cmd, &how, "restarted")
}

func workflowsResetCommand(s *shell) *cobra.Command {
	var how jobmanager.Repair
	cmd := &cobra.Command{
		Use:   "reset TYPE [KEY] --to-step N",
		Short: "Continue a run from an earlier step",
		Long: `Discards step N and all later steps, and continues with the deployed code. Earlier steps keep their
results. Use --dry-run to see what would happen again.`,
		Example: `  weir workflows reset shop/checkout order-17 --to-step 3 --dry-run
  weir workflows reset shop/checkout --status paused --to-step 3 --new-keys none`,
	}
	cmd.Flags().Uint32Var(&how.ToStep, "to-step", 0, "the first step to discard, as describe numbers them")
	cmd.Flags().StringVar(&how.NewKeys, "new-keys", "", newKeysUsage)
	cmd.Flags().BoolVar(&how.Force, "force", false, forceUsage)
	return withRepair(s, cmd, &how, "reset")
}

func workflowsAllowCommand(s *shell) *cobra.Command {
	how := jobmanager.Repair{Allow: true}
	cmd := &cobra.Command{
		Use:   "allow TYPE [KEY]",
		Short: "Let a run make the step before which it has paused",
		Long: `After a restart or reset, a run pauses before a request or child that the plan did not show. Its
error names the step. Say whether that step is new work, or a planned step in another form.

A run on earlier code pauses before a message that the current code would not read whole. --deliver
sends it anyway, and also the run's later messages that have the same error.`,
		Example: `  weir workflows allow shop/checkout order-17 --new-keys 5
  weir workflows allow shop/checkout order-17 --same-keys 5=4
  weir workflows allow shop/checkout order-17 --deliver`,
	}
	cmd.Flags().StringVar(&how.NewKeys, "new-keys", "", "`STEPS` to send as new work, such as 5,6, or all to end the check")
	cmd.Flags().StringVar(&how.SameKeys, "same-keys", "", "`PAIRS` such as 5=4: step 5 gets the key, or joins the child, of planned step 4")
	cmd.Flags().BoolVar(&how.Deliver, "deliver", false, "send a message although the current code would not read it whole")
	return withRepair(s, cmd, &how, "allowed")
}

func workflowsPurgeCommand(s *shell) *cobra.Command {
	var how jobmanager.Repair
	cmd := &cobra.Command{
		Use:   "purge TYPE [KEY]",
		Short: "Delete a run and free its key",
		Long:  "Deletes a finished or pending run. The key's next run repeats all effects, with new idempotency keys.",
		Example: `  weir workflows purge shop/checkout order-17
  weir workflows purge shop/checkout --prefix test- --force`,
	}
	cmd.Flags().BoolVar(&how.Force, "force", false, "also delete unfinished runs, without compensation")
	return withRepair(s, cmd, &how, "purged")
}

// withRepair adds the selection of runs to cmd, and makes it call the route of its name.
func withRepair(s *shell, cmd *cobra.Command, how *jobmanager.Repair, pastTense string) *cobra.Command {
	var f jobmanager.RunFilter
	cmd.Args = arguments(1, 2)
	runFilterFlags(cmd, &f)
	cmd.Flags().BoolVar(&how.All, "all", false, "every run of the workflow")
	cmd.Flags().BoolVar(&how.DryRun, "dry-run", false, "show what would happen, and change nothing")
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, _ []string) error {
		if filtered := how.All || len(f.Statuses) > 0 || f.Prefix != "" || f.Version != 0 || f.Module != ""; filtered == (target.key != "") {
			return usererr.Usagef("pass either a key, or a filter: --status, --prefix, --version, --module or --all")
		}
		if cmd.Name() == "reset" && how.ToStep == 0 {
			return usererr.Usagef("pass --to-step with the first step to discard, from 1; weir workflows describe lists the steps")
		}
		if how.Allow && how.NewKeys == "" && how.SameKeys == "" && !how.Deliver {
			return usererr.Usagef("pass --new-keys, --same-keys or --deliver; weir workflows describe shows the choices")
		}
		path := target.path("/"+cmd.Name(), "status", strings.Join(f.Statuses, ","), "prefix", f.Prefix, "version", ifSet(f.Version), "all", ifSet(how.All),
			"dryRun", ifSet(how.DryRun), "toStep", ifSet(int(how.ToStep)), "newKeys", how.NewKeys, "sameKeys", how.SameKeys, "force", ifSet(how.Force),
			"module", f.Module, "deliver", ifSet(how.Deliver), "finished", ifSet(how.Finished))
		var done jobmanager.RepairedRuns
		if err := s.withProgress("waiting for the runs", func() error { return target.api.Post(ctx, path, nil, &done) }); err != nil {
			return err
		}
		if done.DryRun {
			pastTense = "would be " + pastTense
		}
		err := s.show(done, func(t *table) {
			repairRows(t, &done, pastTense, cmd.Name())
			pendingStartRows(t, done.PendingStarts, s.qualify(target.job), target, f.Prefix)
		})
		if err != nil || done.Refused == 0 {
			return err
		}
		return usererr.New("cannot "+cmd.Name()+" "+plural(done.Refused, "run"), done.Runs[0].Refusal)
	})
}

var repeatTexts = map[string]string{
	"again":    "takes effect again",
	"same-key": "same idempotency key",
	"new-key":  "new idempotency key",
	"join":     "joins the existing child",
}

// listedPurges limits the rows for runs that were purged without anything further to report.
const listedPurges = 10

// commonNotes returns the notes that every run has, if there are several runs.
func commonNotes(done *jobmanager.RepairedRuns) []string {
	if len(done.Runs) < 2 {
		return nil
	}
	common := slices.Clone(done.Runs[0].Notes)
	for i := range done.Runs {
		common = slices.DeleteFunc(common, func(note string) bool { return !slices.Contains(done.Runs[i].Notes, note) })
	}
	return common
}

func repairRows(t *table, done *jobmanager.RepairedRuns, outcome, command string) {
	listed, common := 0, commonNotes(done)
	for i := range done.Runs {
		r := &done.Runs[i]
		if command == "purge" && !done.DryRun && listed >= listedPurges && r.Refusal == "" && len(r.Notes)+len(r.Effects) == 0 {
			continue
		}
		listed++
		t.row("run", fmt.Sprintf("%s (%s)", recordtext.FormatKey(cmp.Or(string(r.KeyBytes), r.Key)), r.Status))
		if r.Refusal != "" {
			t.row("refused", r.Refusal)
		} else if command == "purge" {
			t.row("deletes", plural(r.Discarded, "step")+" and "+plural(r.Signals, "unread signal"))
		} else if command != "allow" && command != "move" {
			t.row("discards", plural(r.Discarded, "step")+", and puts back "+plural(r.Signals, "signal"))
		}
		for _, note := range r.Notes {
			if !slices.Contains(common, note) {
				t.row("note", note)
			}
		}
		t.row()
		if len(r.Effects) == 0 {
			continue
		}
		t.row("STEP", "ACTION", "STATUS", "IF MADE AGAIN")
		for _, e := range r.Effects {
			t.row(e.Number, stepText(&e.WorkflowStep), stepStatus(&e.WorkflowStep), repeatTexts[e.Repeat])
		}
		t.row()
	}
	for _, note := range common {
		t.row("each listed run", note)
	}
	if omitted := done.Repaired + done.Refused - listed; omitted > 0 {
		t.row("not listed", plural(omitted, "run"))
	}
	t.row(outcome, plural(done.Repaired, "run"))
}
