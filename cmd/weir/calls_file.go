package main

import (
	"context"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/replayplan"
)

func callsExportCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export JOB",
		Short: "Print all held calls as JSON Lines, for weir calls decide",
		Long: `Each line has the call's id, function, key, service, method, path, reason and the first 1 KiB of its
requestBody, and the earlier calls that it may repeat.`,
		Example:           "  weir calls export shop --service payments > held.jsonl",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
	}
	selection := selectCalls(cmd)
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		query, err := selection.query(nil)
		if err != nil {
			return err
		}
		return copyState(withoutDefaultTimeout(ctx, cmd), s, api, apiclient.Path("v1", "jobs", args[0], "held-calls", "export")+"?"+query.Encode(), "application/x-ndjson")
	})
	return cmd
}

func callsDecideCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decide JOB FILE",
		Short: "Send, complete or drop many held calls, each as a file says",
		Long: `FILE is JSON Lines, or CSV with a header; - is standard input. Each row decides one call:

  {"id":"4XKQ7WZ2M5NRB6TJ3HVD7YLC2A","action":"complete","status":201,"body":{"id":"ch_17"}}
  {"id":"7HD2QK5WZM3NRB6TJ4XVC7YLA2","action":"send"}

The action is send, complete or drop. Only complete takes a status, a body and a contentType.
If any row is invalid, nothing is decided. After an interruption, run the same command again.`,
		Example:           "  weir calls decide shop decisions.jsonl\n  weir calls decide shop decisions.jsonl --yes",
		Args:              arguments(2, 2),
		ValidArgsFunction: s.completeJobs,
	}
	yes := cmd.Flags().Bool("yes", false, "decide the calls; without it, only check the file")
	skipMissing := cmd.Flags().Bool("skip-missing", false, "skip the rows whose calls are neither held nor recorded as decided")
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		ctx = withoutDefaultTimeout(ctx, cmd)
		path := apiclient.Path("v1", "jobs", args[0], "held-calls", "decide") + apiclient.Query("dryRun", ifSet(!*yes), "skipMissing", ifSet(*skipMissing))
		result, err := sendFile(ctx, s, args[1], func(file io.Reader) (r replayplan.FileResult, err error) {
			err = api.Do(ctx, http.MethodPost, path, s.editHeader("application/octet-stream"), file, &r)
			return r, err
		})
		if err != nil && *yes {
			return withRepeatHint(ctx, err)
		} else if err != nil {
			return err
		}
		return s.show(result, func(t *table) { fileResultRows(t, qualifiedJob(args[0], api), &result) })
	})
	return cmd
}

// withRepeatHint says how to continue if the server's response did not arrive.
func withRepeatHint(ctx context.Context, err error) error {
	if f := failures(err)[0]; ctx.Err() != nil || f.Code == usererr.ExitUnreachable {
		return usererr.WithHint(f, "some calls may have been decided; run the same command again to decide the rest")
	}
	return err
}

func fileResultRows(t *table, job string, r *replayplan.FileResult) {
	row := func(label string, n int, rest string) {
		if n > 0 {
			t.row(label, plural(n, "call")+rest)
		}
	}
	verbs := []string{"sent", "completed", "dropped"}
	if r.DryRun {
		verbs = []string{"would send", "would complete", "would drop"}
	}
	row(verbs[0], r.Sent, "")
	row(verbs[1], r.Completed, "")
	row(verbs[2], r.Dropped, "")
	row("already decided", r.Repeated, ", with the same action and status")
	row("no longer held", r.Gone, "")
	row("still held", r.Unlisted, " that the file does not have")
	switch {
	case r.Sent+r.Completed+r.Dropped == 0:
		t.row("Nothing was changed.")
	case r.DryRun:
		t.row("Nothing was changed. To decide these calls, add --yes.")
	default:
		t.row("next", "a decision can lead to another held call; see weir calls list "+shellWord(job))
	}
}
