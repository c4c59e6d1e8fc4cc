package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/messageplan"
)

// valueColumn limits the characters of a value in a table.
const valueColumn = 40

func messagesCommand(s *shell) *cobra.Command {
	return parentCommand("messages", "Count, list and drop a job's pending messages",
		"These commands also work if the job is stopped, or its namespace is over its quota.",
		"  weir messages count crawler\n  weir messages drop crawler --function web/crawl --starts",
		messagesCountCommand(s), messagesListCommand(s), messagesDropCommand(s))
}

// messageRequest sends a request for the selected messages, with further query parameters.
type messageRequest func(method, resource string, query ...string) (messageplan.PendingMessages, error)

// withMessages adds the selection of messages to cmd, and makes it call do.
func withMessages(s *shell, cmd *cobra.Command, f *messageplan.Selection, do func(job string, send messageRequest) error) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = arguments(1, 1), s.completeJobs
	flags := cmd.Flags()
	flags.StringVar(&f.Function, "function", "", "only messages for this function or workflow `TYPE`")
	flags.StringVar(&f.Handler, "handler", "", "only messages for this named handler")
	flags.StringVar(&f.Key, "key", "", "only messages for this key")
	flags.StringVar(&f.Prefix, "prefix", "", "only messages for keys with this prefix")
	flags.BoolVar(&f.Starts, "starts", false, "only messages that would start a workflow run")
	flags.BoolVar(&f.Delayed, "delayed", false, "only delayed messages that are not due yet")
	acceptKeys(cmd, &f.Key, &f.Prefix)
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		for _, name := range []string{"function", "handler", "key", "prefix"} { // an unset shell variable must not select everything
			if flag := flags.Lookup(name); flag.Changed && flag.Value.String() == "" {
				return usererr.Usagef("--%s is empty; pass a value, or omit it", name)
			}
		}
		return do(args[0], func(method, resource string, query ...string) (view messageplan.PendingMessages, err error) {
			query = append(query, "function", f.Function, "handler", f.Handler, "key", f.Key, "prefix", f.Prefix, "starts", ifSet(f.Starts), "delayed", ifSet(f.Delayed))
			path := apiclient.Path("v1", "jobs", args[0], "messages") + resource + apiclient.Query(query...)
			err = api.Do(withoutDefaultTimeout(ctx, cmd), method, path, s.editHeader("application/json"), nil, &view)
			return view, err
		})
	})
	return cmd
}

func messagesCountCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "count JOB",
		Short:   "Count pending messages by target",
		Long:    "Counts the queued, waiting and delayed messages in the last checkpoint, the largest target first.",
		Example: "  weir messages count crawler",
	}
	return withMessages(s, cmd, new(messageplan.Selection), func(_ string, send messageRequest) error {
		view, err := send(http.MethodGet, "")
		if err != nil {
			return err
		}
		return s.show(view, func(t *table) {
			targetRows(t, &view, "DROPPABLE")
			t.row(fmt.Sprintf("%s (%s) in %s", plural(view.Messages, "pending message"), size(view.Bytes), checkpointText(&view)))
			if slices.ContainsFunc(view.Targets, func(c messageplan.PendingTarget) bool { return c.Status == messageplan.Queued }) {
				t.row("a storage quota counts a queued message at up to 4 times its size")
			}
		})
	})
}

func messagesListCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list JOB",
		Short:   "List pending messages",
		Long:    "Lists the pending messages in the last checkpoint. The table shortens values; -o json has their first 1,024 bytes.",
		Example: "  weir messages list crawler --function web/crawl --prefix example.com",
	}
	limit := cmd.Flags().IntP("limit", "n", 100, "number of messages to list, at most 10000")
	return withMessages(s, cmd, new(messageplan.Selection), func(_ string, send messageRequest) error {
		view, err := send(http.MethodGet, "", "limit", strconv.Itoa(*limit))
		if err != nil {
			return err
		}
		return s.show(view, func(t *table) {
			if len(view.Items) > 0 {
				t.row("TO", "KEY", "KIND", "STATUS", "FROM", "SIZE", "VALUE")
			}
			for _, m := range view.Items {
				status, value := m.Status, fmt.Sprintf("%.*s", valueColumn, cmp.Or(m.Value, fmt.Sprintf("%x", m.ValueBytes)))
				if m.Due != nil {
					status += " until " + clock(*m.Due)
				}
				t.row(targetText(&m.PendingClass), recordtext.FormatKey(cmp.Or(string(m.KeyBytes), m.Key)), m.Kind, status, cmp.Or(m.Sender, "-"), size(int64(m.Size)), value)
			}
			t.row(fmt.Sprintf("%s of %s in %s", count(len(view.Items)), plural(view.Messages, "pending message"), checkpointText(&view)))
		})
	})
}

func messagesDropCommand(s *shell) *cobra.Command {
	var selection messageplan.Selection
	cmd := &cobra.Command{
		Use:   "drop JOB",
		Short: "Drop pending invocations that have not started",
		Long: `Without --yes, it only shows the plan. A drop cannot be undone. A caller that waits for a dropped message gets
an error. Results, cancellations, timers and firings always stay, and delayed messages unless you pass --delayed.`,
		Example: `  weir messages drop crawler --function web/crawl --starts
  weir messages drop crawler --all --yes`,
	}
	all := cmd.Flags().Bool("all", false, "select the messages for all functions and keys")
	yes := cmd.Flags().Bool("yes", false, "drop the messages; without it, only show the plan")
	return withMessages(s, cmd, &selection, func(job string, send messageRequest) error {
		if selection == (messageplan.Selection{}) && !*all {
			return usererr.Usagef("select messages with --function, --handler, --key, --prefix, --starts or --delayed, or pass --all")
		}
		view, err := send(http.MethodPost, "/drop", "all", ifSet(*all), "dryRun", ifSet(!*yes))
		if err != nil {
			return err
		}
		return s.show(view, func(t *table) { dropRows(t, &view, selection.Delayed) })
	})
}

func dropRows(t *table, view *messageplan.PendingMessages, delayed bool) {
	targetRows(t, view, "DROP")
	messages := plural(view.Droppable, "message")
	if view.Awaited > 0 {
		messages += fmt.Sprintf(", with an error for those who wait for %s of them", count(view.Awaited))
	}
	switch {
	case view.Dropped:
		t.row(fmt.Sprintf("dropped %s, in checkpoint %d", messages, view.Checkpoint))
	case view.Droppable == 0:
		t.row("no selected message can be dropped in " + checkpointText(view) + "; nothing was changed")
	default:
		t.row("would drop " + messages + ", as of " + checkpointText(view))
		t.row("nothing was changed; add --yes to drop them, which cannot be undone")
	}
	if !delayed && slices.ContainsFunc(view.Targets, func(c messageplan.PendingTarget) bool { return c.Status == messageplan.Delayed && c.Kind != "timer" }) {
		t.row("delayed messages are dropped only with --delayed")
	}
}

func checkpointText(view *messageplan.PendingMessages) string {
	return fmt.Sprintf("checkpoint %d (%s old)", view.Checkpoint, span(max(time.Duration(view.Age*float64(time.Millisecond)), time.Millisecond)))
}

func targetRows(t *table, view *messageplan.PendingMessages, verdict string) {
	if len(view.Targets) > 0 {
		t.row("TO", "KIND", "STATUS", "MESSAGES", "SIZE", verdict)
	}
	for _, c := range view.Targets {
		drop := "yes"
		if c.Kept {
			drop = "no"
		}
		t.row(targetText(&c.PendingClass), c.Kind, c.Status, count(c.Messages), size(c.Bytes), drop)
	}
}

func targetText(c *messageplan.PendingClass) string {
	return strings.TrimSuffix(c.Function+"#"+c.Handler, "#")
}

// pendingStartRows shows the starts that a purge has left, and the command that drops them.
func pendingStartRows(t *table, starts int64, job string, target runTarget, prefix string) {
	if starts == 0 {
		return
	}
	command := fmt.Sprintf("weir messages drop %s --function %s --starts", job, shellWord(target.workflow))
	if target.key != "" {
		command += " --key " + shellWord(recordtext.FormatKey(target.key))
	} else if prefix != "" {
		command += " --prefix " + shellWord(recordtext.FormatKey(prefix))
	}
	t.row("pending", plural(starts, "start")+", which a purge leaves")
	t.row("to drop them", command)
}
