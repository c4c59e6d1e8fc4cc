package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func historyCommand(s *shell) *cobra.Command {
	return parentCommand("history", "Delete the history of a job's keys",
		"To read the history of a key, run weir tail FUNCTION KEY --past.",
		"  weir history delete shop", historyDeleteCommand(s))
}

func historyDeleteCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete JOB",
		Short: "Delete the history of all keys, and keep their state",
		Long: `Without --yes, it only shows how much history each function has. It also works if the job is stopped, or its
namespace is over its quota. Recording continues until you change history in module.yaml.`,
		Example: `  weir history delete shop
  weir history delete shop --function shop/order --yes`,
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
	}
	function := cmd.Flags().String("function", "", "only the history of this function `TYPE`")
	yes := cmd.Flags().Bool("yes", false, "delete the history; without it, only show the plan")
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		if cmd.Flags().Changed("function") && *function == "" { // an unset shell variable must not select everything
			return usererr.Usagef("--function is empty; pass a value, or omit it")
		}
		var deleted jobmanager.DeletedHistory
		path := apiclient.Path("v1", "jobs", args[0], "history", "delete") + apiclient.Query("function", *function, "dryRun", ifSet(!*yes))
		if err := api.Do(withoutDefaultTimeout(ctx, cmd), http.MethodPost, path, s.editHeader("application/json"), nil, &deleted); err != nil {
			return err
		}
		return s.show(deleted, func(t *table) { deletedHistoryRows(t, &deleted) })
	})
	return cmd
}

func deletedHistoryRows(t *table, deleted *jobmanager.DeletedHistory) {
	if len(deleted.Functions) == 0 {
		t.row("there is no history to delete")
		return
	}
	t.row("FUNCTION", "KEYS", "ENTRIES", "SIZE")
	for _, function := range slices.Sorted(maps.Keys(deleted.Functions)) {
		h := deleted.Functions[function]
		t.row(function, count(h.Keys), count(h.Entries), size(h.Bytes))
	}
	if deleted.Checkpoint == 0 {
		t.row("nothing was changed; add --yes to delete this history")
		return
	}
	t.row(fmt.Sprintf("deleted this history in checkpoint %d", deleted.Checkpoint))
	t.row("restore points and savepoints keep their copies until the entries expire, and a restore brings them back")
	t.row("to remove those now, use weir restore-points delete and weir savepoints delete")
}
