package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/offsetplan"
)

func offsetsCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "offsets JOB",
		Short:             "Show or set where a job reads its Kafka topics",
		Long:              "Shows each partition's position in the last checkpoint, its end, and the lag. The job can be stopped or failed.",
		Example:           "  weir offsets ad-billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			var view offsetplan.JobOffsets
			if err := api.Get(ctx, &view, "v1", "jobs", args[0], "offsets"); err != nil {
				return err
			}
			s.warn(view.Warnings...)
			return s.show(view, func(t *table) {
				t.row("INGRESS", "PARTITION", "POSITION", "START", "END", "LAG", "")
				for _, p := range view.Partitions {
					t.row(p.Ingress, p.Name(), offsetText(p.Position), offsetText(p.Start), offsetText(p.End), offsetText(p.Lag), p.Problem)
				}
				if len(view.Partitions) == 0 {
					t.row("job " + args[0] + " reads no Kafka partitions")
				}
				if slices.ContainsFunc(view.Partitions, func(p offsetplan.Row) bool { return p.Problem != "" }) {
					t.row("to choose where these partitions continue, see weir offsets set --help")
				}
			})
		}),
	}
	cmd.AddCommand(offsetsSetCommand(s))
	return cmd
}

func offsetsSetCommand(s *shell) *cobra.Command {
	var change offsetplan.OffsetChange
	var partition int32
	var yes bool
	cmd := &cobra.Command{
		Use:   "set JOB --to POSITION",
		Short: "Skip records or read them again, and keep the state",
		Long: `Sets the offsets of all partitions, or of those selected. Without --yes, it only shows how many records
would be skipped or read again. The previous offsets and state become a restore point.`,
		Example: `  weir offsets set ad-billing --to "10m ago"
  weir offsets set ad-billing --topic clicks --to earliest --yes
  weir offsets set ad-billing --to clicks/0=4711 --yes`,
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
	}
	flags := cmd.Flags()
	flags.StringVar(&change.To, "to", "", "earliest, latest, group (the consumer group's offsets), a time, an offset, or TOPIC/PARTITION=OFFSET,...")
	flags.StringVar(&change.Ingress, "ingress", "", "change only this ingress")
	flags.StringVar(&change.Topic, "topic", "", "change only this topic")
	flags.Int32Var(&partition, "partition", 0, "change only this partition of --topic")
	flags.BoolVar(&change.AcceptRepeats, "accept-repeats", false, "send the service calls of records that are read again, instead of holding them")
	flags.BoolVar(&yes, "yes", false, "make the change; without it, only show the plan")
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		if change.To == "" {
			return usererr.Usagef("--to is required: earliest, latest, group, a time, or offsets such as orders/0=17")
		}
		for _, name := range []string{"ingress", "topic"} { // an unset shell variable must not select everything
			if f := flags.Lookup(name); f.Changed && f.Value.String() == "" {
				return usererr.Usagef("--%s is empty; pass a name, or omit it to change all", name)
			}
		}
		if flags.Changed("partition") {
			change.Partition = &partition
		}
		var view offsetplan.JobOffsets
		path := apiclient.Path("v1", "jobs", args[0], "offsets") + apiclient.Query("dryRun", strconv.FormatBool(!yes))
		body, _ := json.Marshal(change) // it has only text and numbers
		if err := api.Do(withoutDefaultTimeout(ctx, cmd), http.MethodPost, path, s.editHeader("application/json"), bytes.NewReader(body), &view); err != nil {
			return err
		}
		s.warn(view.Warnings...)
		return s.show(view, func(t *table) {
			newOffsetRows(t, view.Partitions)
			offsetOutcome(t, args[0], &view)
		})
	})
	return cmd
}

// newOffsetRows shows the old and the new position of each partition.
func newOffsetRows(t *table, rows []offsetplan.Row) {
	t.row("INGRESS", "PARTITION", "POSITION", "NEW", "END", "SKIPPED", "READ AGAIN")
	for _, p := range rows {
		skipped, repeated := count(p.Skipped), count(p.Repeated)
		if p.Replaced {
			skipped, repeated = "unknown", "0"
			if p.MayRepeat() {
				repeated = "up to " + count(*p.End-*p.New)
			}
		}
		t.row(p.Ingress, p.Name(), offsetText(p.Position), offsetText(p.New), offsetText(p.End), skipped, repeated)
	}
}

func offsetOutcome(t *table, job string, view *offsetplan.JobOffsets) {
	if view.Checkpoint == 0 {
		t.row("nothing was changed; add --yes to apply this")
		return
	}
	t.row(fmt.Sprintf("set the offsets of %s in checkpoint %d", plural(len(view.Partitions), "partition"), view.Checkpoint))
	switch {
	case view.Undo == 0:
	case slices.ContainsFunc(view.Partitions, func(p offsetplan.Row) bool { return p.Problem != "" }): // a restore would refuse
		t.row(fmt.Sprintf("restore point %d has the previous offsets and state", view.Undo))
	default:
		t.row(fmt.Sprintf("to undo: weir restore %s --at %d", job, view.Undo))
	}
	if view.HoldsCalls {
		t.row("to end the holding of calls, decide them, and then run weir restore-report " + job + " --acknowledge")
	}
	if slices.Contains([]string{"failed", "suspended", "canceled", "finished"}, view.State) {
		t.row("the job is not running; start it with weir restart " + job)
	}
}

// offsetText does not group digits, so that an offset can be pasted.
func offsetText(offset *int64) string {
	if offset == nil {
		return "-"
	}
	return strconv.FormatInt(*offset, 10)
}
