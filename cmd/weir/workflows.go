package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func workflowsCommand(s *shell) *cobra.Command {
	return parentCommand("workflows", "Inspect, signal, cancel and repair workflow runs",
		"A run is named by its workflow type and its key. list and describe read the latest checkpoint, so\nthey also work if the job is stopped or asleep.",
		"  weir workflows list --status paused\n  weir workflows describe shop/checkout order-17",
		workflowsListCommand(s), workflowsDescribeCommand(s), workflowsSignalCommand(s), workflowsQueryCommand(s), workflowsUpdateCommand(s),
		workflowsCancelCommand(s), workflowsResumeCommand(s), workflowsMoveCommand(s), workflowsRestartCommand(s), workflowsResetCommand(s),
		workflowsAllowCommand(s), workflowsAcceptCommand(s), workflowsPurgeCommand(s))
}

// lossFlag adds the override of the check for lost data to a command that changes a job's version.
func lossFlag(cmd *cobra.Command, accept *bool) {
	cmd.Flags().BoolVar(accept, "allow-non-restored-state", false, "accept all losses of data, including unintended ones; prefer to accept each by name")
}

// acceptLossFlag adds the equivalent of acceptLoss to a command that takes no module.yaml. It returns
// the value of the query parameter.
func acceptLossFlag(cmd *cobra.Command) func() string {
	names := cmd.Flags().StringArray("accept-loss", nil, "accept the loss with this `name`, as a refusal prints it; can be repeated")
	return func() string { return strings.Join(*names, "\n") }
}

// incompatibleWorkflowsFlag adds the override of the replay check to a command that changes a job's
// version.
func incompatibleWorkflowsFlag(cmd *cobra.Command, allow *bool) {
	cmd.Flags().BoolVar(allow, "allow-incompatible-workflows", false, "switch even if unfinished workflow runs cannot be replayed; they pause")
}

// ifSet returns the query value of a flag, which is empty if the flag has its zero value.
func ifSet[T bool | int](value T) string {
	if value == *new(T) {
		return ""
	}
	return fmt.Sprint(value)
}

// runTarget is what the arguments of a command select. workflow and key may be empty.
type runTarget struct {
	api                *apiclient.Client
	job, workflow, key string
}

// path returns the path of a resource below the job's workflows, with further query parameters.
func (r runTarget) path(resource string, query ...string) string {
	return apiclient.WorkflowPath(r.job) + resource + apiclient.Query(append(query, "workflow", r.workflow, "key", r.key)...)
}

// withRuns makes cmd call do with the target that its first two arguments name.
func withRuns(s *shell, cmd *cobra.Command, do func(ctx context.Context, target runTarget, args []string) error) *cobra.Command {
	job := cmd.Flags().String("job", "", "job to use (default: the job that has the workflow)")
	cmd.ValidArgsFunction = s.completeFunctions
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		target := runTarget{api: api, job: *job}
		if len(args) > 1 {
			if target.key = args[1]; target.key == "" {
				return usererr.Usagef("the key is empty")
			}
		}
		switch {
		case len(args) == 0:
		case cmd.Name() == "list" && *job == "" && !strings.Contains(args[0], "/"):
			target.job = args[0]
		default:
			workflow, err := functions.ParseTypeName(args[0])
			if err != nil {
				return usererr.Usagef("%v", err)
			}
			target.workflow = workflow.String()
			if target.job, err = api.JobOfWorkflow(ctx, *job, workflow); err != nil {
				return err
			}
		}
		return do(ctx, target, args)
	})
	return cmd
}

func workflowsListCommand(s *shell) *cobra.Command {
	var f jobmanager.RunFilter
	cmd := &cobra.Command{
		Use:   "list [TYPE | JOB]",
		Short: "List runs and what they wait for, newest first",
		Long:  "Lists the runs of a workflow type or a job. The argument is optional if only one job has workflows.",
		Example: `  weir workflows list --status unfinished
  weir workflows list shop/checkout --version 1 --prefix order-`,
		Args: arguments(0, 1),
	}
	runFilterFlags(cmd, &f)
	cmd.Flags().IntVarP(&f.Limit, "limit", "n", 100, "number of runs to list, at most 10000")
	cmd.Flags().StringVar(&f.Cursor, "cursor", "", "continue after the page that printed this cursor")
	cutFlag(cmd, &f.At)
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, _ []string) (err error) {
		if target.job == "" {
			if target.job, err = soleWorkflowJob(ctx, target.api); err != nil {
				return err
			}
		}
		var page jobmanager.WorkflowRuns
		path := target.path("", "status", strings.Join(f.Statuses, ","), "prefix", f.Prefix, "version", ifSet(f.Version),
			"module", f.Module, "limit", strconv.Itoa(f.Limit), "cursor", f.Cursor, "at", f.At)
		if err := target.api.Call(ctx, http.MethodGet, path, nil, &page); err != nil {
			return err
		}
		if err = s.show(page, func(t *table) { runListRows(t, page.Runs) }); err == nil && page.Cursor != "" {
			fmt.Fprintf(s.err, "%s of %s; for the next page, use --cursor %s\n", count(len(page.Runs)), plural(page.Total, "run"), printable(page.Cursor))
		}
		return err
	})
}

func runFilterFlags(cmd *cobra.Command, f *jobmanager.RunFilter) {
	cmd.Flags().StringSliceVar(&f.Statuses, "status", nil, "only these statuses: unfinished, pending, running, paused, completed, failed, cancelled")
	cmd.Flags().StringVar(&f.Prefix, "prefix", "", "only keys with this prefix")
	cmd.Flags().IntVar(&f.Version, "version", 0, "only runs of this workflow version")
	cmd.Flags().StringVar(&f.Module, "module", "", "only runs on the module whose `DIGEST` starts with this")
	acceptKeys(cmd, &f.Prefix)
}

func soleWorkflowJob(ctx context.Context, api *apiclient.Client) (string, error) {
	switch jobs, err := api.WorkflowJobs(ctx); {
	case err != nil:
		return "", err
	case len(jobs) == 0:
		return "", usererr.New("no job has a workflow", "see "+see("docs/workflows.md"))
	case len(jobs) > 1:
		return "", usererr.New(fmt.Sprintf("%d jobs have workflows: %s", len(jobs), strings.Join(jobs, ", ")), "name a job or a workflow type")
	default:
		return jobs[0], nil
	}
}

func workflowsDescribeCommand(s *shell) *cobra.Command {
	var at string
	cmd := &cobra.Command{
		Use:     "describe TYPE KEY",
		Short:   "Show a run and its steps",
		Long:    "Shows a run and its steps. The table shortens long values; -o json has them in full.",
		Example: "  weir workflows describe shop/checkout order-17",
		Args:    arguments(2, 2),
	}
	cutFlag(cmd, &at)
	acceptKeys(cmd)
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, _ []string) error {
		var run jobmanager.WorkflowRunDetail
		if err := target.api.Call(ctx, http.MethodGet, target.path("/run", "at", at), nil, &run); err != nil {
			return err
		}
		return s.show(run, func(t *table) { runDetailRows(t, &run) })
	})
}

func workflowsSignalCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "signal TYPE KEY NAME [VALUE]",
		Short:   "Send a signal to a run",
		Long:    "Sends VALUE as it is, or standard input if VALUE is -. The signal is kept until the run waits for it.",
		Example: `  weir workflows signal shop/checkout order-17 approved '{"by":"ann"}'`,
		Args:    arguments(3, 4),
	}
	idempotency := cmd.Flags().String("idempotency-key", "", "makes the command safe to repeat")
	acceptKeys(cmd)
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, args []string) error {
		var run jobmanager.WorkflowRunDetail
		if err := target.send(ctx, s, "signal", args[2:], *idempotency, &run); err != nil {
			return err
		}
		if run.Status == "pending" {
			s.warn("no run with this key has started; the signal is kept for it")
		}
		return s.show(run, func(t *table) { runStatusRows(t, "signalled", &run) })
	})
}

func workflowsCancelCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cancel TYPE KEY",
		Short: "Cancel a run and let it compensate",
		Long: `The run's sleeps and waits fail with a cancellation error, which its code can handle. Function and
service calls in flight complete first. Use --force for a run whose code can no longer be replayed.`,
		Example: "  weir workflows cancel shop/checkout order-17 --reason 'duplicate order'",
		Args:    arguments(2, 2),
	}
	reason := cmd.Flags().String("reason", "", "reason to record in the run")
	interrupt := cmd.Flags().Bool("interrupt", false, "also stop waiting for calls in flight, which may still take effect")
	force := cmd.Flags().Bool("force", false, "end the run at once, without compensation, and abort its requests")
	acceptKeys(cmd)
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, _ []string) error {
		var run jobmanager.WorkflowRunDetail
		path := target.path("/run/cancel", "reason", *reason, "interrupt", ifSet(*interrupt), "force", ifSet(*force))
		if err := target.api.Post(ctx, path, nil, &run); err != nil {
			return err
		}
		if err := s.show(run, func(t *table) { runStatusRows(t, "run", &run) }); err != nil || run.Status != "paused" {
			return err
		}
		return usererr.New("the cancellation is recorded, but the run is paused and cannot compensate",
			"remove the cause that its error names, or end it without compensation with --force")
	})
}

const stayAdvice = ", without the fixes deployed since; weir workflows move switches to the current code, or says why it cannot"

func workflowsResumeCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resume TYPE [KEY]",
		Short: "Resume paused runs after a fix",
		Long: `A run that a bug has paused moves to the current code if it can. A run that a rollback has paused
continues on the withdrawn code; to switch it to the current code, use weir workflows move.`,
		Example: `  weir workflows resume shop/checkout order-17
  weir workflows resume shop/checkout --all`,
		Args: arguments(1, 2),
	}
	all := cmd.Flags().Bool("all", false, "resume every paused run of the workflow")
	acceptKeys(cmd)
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, args []string) error {
		if *all == (len(args) == 2) {
			return usererr.Usagef("pass either a key or --all")
		}
		if !*all {
			var run jobmanager.WorkflowRunDetail
			if err := target.api.Post(ctx, target.path("/run/resume"), nil, &run); err != nil {
				return err
			}
			return s.show(run, func(t *table) {
				runStatusRows(t, "resumed", &run)
				if run.EarlierCode {
					t.row("note", "the run stays on its earlier code "+shortDigest(run.Module)+stayAdvice)
				}
			})
		}
		var done jobmanager.ResumedRuns
		if err := s.withProgress("resuming", func() error { return target.api.Post(ctx, target.path("/resume"), nil, &done) }); err != nil {
			return err
		}
		err := s.show(done, func(t *table) {
			t.row("resumed", plural(done.Resumed, "run"))
			if done.Stayed > 0 {
				t.row("note", plural(done.Stayed, "run")+" stayed on earlier code"+stayAdvice)
			}
		})
		if err != nil || done.Paused == 0 {
			return err
		}
		return usererr.New(plural(done.Paused, "run")+" paused again", "weir workflows list "+s.qualify(target.job)+" --status paused shows why")
	})
}
