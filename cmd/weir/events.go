package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func eventsCommand(s *shell) *cobra.Command {
	var follow bool
	var after uint64
	cmd := &cobra.Command{
		Use:   "events JOB",
		Short: "Print the event history of a job",
		Long: `Prints state changes, attempts, deployments, savepoints and leader changes, with their causes.
Events survive server restarts. See docs/monitoring.md#event-kinds.`,
		Example: `  weir events ad-billing
  weir events ad-billing --after 40 --follow -o json`,
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: func(cmd *cobra.Command, args []string) error {
			path := apiclient.Path("v1", "jobs", args[0], "events") + "?after=" + strconv.FormatUint(after, 10)
			if follow {
				return stream(s, cmd, path+"&follow=true", true, eventText)
			}
			return s.withAPI(func(ctx context.Context, api *apiclient.Client, _ []string) error {
				var events []jobmanager.Event
				if err := api.Call(ctx, http.MethodGet, path, nil, &events); err != nil {
					return err
				}
				return s.show(events, func(t *table) {
					t.row("EVENT", "TIME", "STATE", "KIND", "ATTEMPT", "VER", "DETAIL")
					for i := range events {
						e := &events[i]
						t.row(e.Number, clock(e.Time), e.State, e.Kind, e.Attempt, e.Version, detailOf(e))
					}
				})
			})(cmd, args)
		},
	}
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events")
	cmd.Flags().Uint64Var(&after, "after", 0, "print only events after this event number")
	return cmd
}

func eventText(e *jobmanager.Event) string {
	return fmt.Sprintf("%d  %s  %-11s  %s  %s", e.Number, clock(e.Time), e.State, e.Kind, printable(detailOf(e)))
}

// detailOf is what an event says, with what has become of tasks.
func detailOf(e *jobmanager.Event) string {
	if len(e.Tasks) == 0 {
		return e.Detail
	}
	changes := make([]string, len(e.Tasks))
	for i, c := range e.Tasks {
		changes[i] = c.Tasks + " " + string(c.State)
		if c.TaskManager != "" {
			changes[i] += " in " + c.TaskManager
		}
	}
	return strings.TrimSpace(e.Detail + " (tasks " + strings.Join(changes, "; ") + ")")
}
