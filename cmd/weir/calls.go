package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/replayplan"
)

// callsShown is the default length of a list of calls.
const callsShown = 100

func callsCommand(s *shell) *cobra.Command {
	return parentCommand("calls", "Decide the service calls that a restore holds",
		"After a restore, a call that could take effect twice waits until you send, complete or drop it.",
		"  weir calls list shop\n  weir calls export shop > held.jsonl\n  weir calls decide shop decisions.jsonl --yes",
		callsListCommand(s), callsExportCommand(s), callsDecideCommand(s),
		withDecision(s, &replayplan.CallDecision{Action: replayplan.Send}, "sent", &cobra.Command{
			Short:   "Send held calls",
			Long:    "A call with a new idempotency key takes effect in addition to any earlier one.",
			Example: "  weir calls send shop 4XKQ7WZ2M5NRB6TJ3HVD7YLC2A\n  weir calls send shop --reason unavailable",
		}),
		callsCompleteCommand(s),
		withDecision(s, &replayplan.CallDecision{Action: replayplan.Drop}, "dropped", &cobra.Command{
			Short:   "End held calls with an unknown outcome",
			Long:    "The caller gets an error with an unknown outcome. Any call that it makes in response is held too.",
			Example: "  weir calls drop shop --service mail",
		}))
}

// callSelection has the flags that select calls. Each is a query parameter of the same name.
type callSelection struct{ *pflag.FlagSet }

func selectCalls(cmd *cobra.Command) callSelection {
	f := callSelection{pflag.NewFlagSet("", pflag.ContinueOnError)}
	f.String("service", "", "only calls to this service")
	f.String("function", "", "only calls of this function or workflow")
	f.String("key", "", "only calls of this key")
	f.String("reason", "", "only calls held as different, failed, unknown, forgotten, changed, unavailable or after-drop")
	f.String("until", "", "only calls held by this `TIME`, such as 2026-03-01T14:30:00Z")
	cmd.Flags().AddFlagSet(f.FlagSet)
	return f
}

func (f callSelection) query(ids []string) (query url.Values, err error) {
	query = url.Values{}
	f.VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && flag.Value.String() == "" { // without the condition, more would be selected
			err = usererr.Usagef("--%s is empty; pass a value, or omit it", flag.Name)
		} else if flag.Changed {
			query.Set(flag.Name, flag.Value.String())
		}
	})
	if slices.Contains(ids, "") {
		err = usererr.Usagef("an ID is empty; weir calls list shows the IDs")
	}
	for _, id := range ids {
		query.Add("id", id)
	}
	return query, err
}

func listCalls(ctx context.Context, api *apiclient.Client, job string, query url.Values, limit int) (calls replayplan.Calls, err error) {
	query.Set("limit", strconv.Itoa(limit))
	err = api.Call(ctx, http.MethodGet, apiclient.Path("v1", "jobs", job, "held-calls")+"?"+query.Encode(), nil, &calls)
	return calls, err
}

func callsListCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "list JOB [ID...]",
		Short:             "Show held and decided calls next to the earlier ones, and the calls that were no longer made",
		Long:              "Shows the first 1 KiB of each body, so it needs the role deployer. weir calls export prints all held calls as JSON Lines.",
		Example:           "  weir calls list shop --reason different",
		Args:              arguments(1, -1),
		ValidArgsFunction: s.completeJobs,
	}
	selection, limit := selectCalls(cmd), cmd.Flags().Int("limit", callsShown, "the most calls of each kind to show")
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		query, err := selection.query(args[1:])
		if err != nil {
			return err
		}
		calls, err := listCalls(ctx, api, args[0], query, *limit)
		if err != nil {
			return err
		}
		return s.show(calls, func(t *table) {
			heldCallRows(t, &calls)
			decidedCallRows(t, &calls)
			unmadeCallRows(t, &calls)
			t.row(fmt.Sprintf("%s held, %s decided, %s %s", plural(calls.TotalHeld, "call"), count(calls.TotalDecided), count(calls.TotalUnmade), unmadeLabel(&calls)))
		})
	})
	return cmd
}

func callsCompleteCommand(s *shell) *cobra.Command {
	d := &replayplan.CallDecision{Action: replayplan.Complete}
	cmd := &cobra.Command{
		Short:   "Give held calls a result without sending them",
		Long:    "The caller continues as if the service had returned the status and the body. Weir keeps no responses.",
		Example: `  weir calls complete shop 4XKQ7WZ2M5NRB6TJ3HVD7YLC2A --status 201 --body '{"id":"ch_17"}'`,
	}
	cmd.Flags().IntVar(&d.Status, "status", 0, "the status of the result (required)")
	cmd.Flags().StringVar(&d.ContentType, "content-type", "", "the Content-Type of the result")
	cmd.Flags().String("body", "", "the body of the result")
	return withDecision(s, d, "completed", cmd)
}

// withDecision makes cmd decide the calls with some IDs, or those of a selection that is confirmed.
func withDecision(s *shell, d *replayplan.CallDecision, pastTense string, cmd *cobra.Command) *cobra.Command {
	cmd.Use, cmd.Args, cmd.ValidArgsFunction = d.Action+" JOB [ID...]", arguments(1, -1), s.completeJobs
	selection, all := selectCalls(cmd), cmd.Flags().Bool("all", false, "every held call")
	yes := cmd.Flags().Bool("yes", false, "decide a selection; without it or IDs, only show the calls")
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		query, err := selection.query(args[1:])
		var response any
		switch {
		case err != nil:
			return err
		case len(query) == 0 && !*all:
			return usererr.Usagef("pass the IDs of calls, a condition such as --service, or --all; weir calls list %s shows the calls", args[0])
		case d.Action == replayplan.Complete && (d.Status < 200 || d.Status > 599):
			return usererr.Usagef("pass --status with a status from 200 to 599")
		case len(args) == 1 && !*yes:
			return previewDecision(ctx, s, api, cmd, args[0], query)
		case d.Action == replayplan.Complete:
			d.Body, response = []byte(cmd.Flag("body").Value.String()), &d.CallResponse
		}
		query.Set("all", strconv.FormatBool(*all))
		var done replayplan.DecidedCalls
		path := apiclient.Path("v1", "jobs", args[0], "held-calls", d.Action) + "?" + query.Encode()
		if err := s.withProgress("deciding the calls", func() error { return api.Post(ctx, path, response, &done) }); err != nil {
			return err
		}
		return s.show(done, func(t *table) {
			t.row(pastTense, plural(done.Decided, "call"))
			if done.Gone > 0 {
				t.row("no longer held", plural(done.Gone, "call"))
			}
		})
	})
	return cmd
}

// previewDecision shows a selection, and a command that leaves out the calls that are held later.
func previewDecision(ctx context.Context, s *shell, api *apiclient.Client, cmd *cobra.Command, job string, query url.Values) error {
	calls, err := listCalls(ctx, api, job, query, callsShown)
	if err != nil {
		return err
	}
	command := "weir calls " + cmd.Name() + " " + shellWord(qualifiedJob(job, api))
	cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && flag.NoOptDefVal == "" && flag.Name != "until" {
			command += " --" + flag.Name + " " + shellWord(flag.Value.String())
		}
	})
	return s.show(calls, func(t *table) {
		heldCallRows(t, &calls)
		if calls.TotalHeld == 0 {
			t.row("No held call is selected.")
			return
		}
		t.row(fmt.Sprintf("Nothing was changed. To %s %s: %s --until %s --yes", cmd.Name(), plural(calls.TotalHeld, "call"), command, calls.LastHeldAt.Format(time.RFC3339Nano)))
	})
}
