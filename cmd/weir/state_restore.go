package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func stateRestoreCommand(s *shell) *cobra.Command {
	var at, query, queryAt string
	var request deploy.KeyRestore
	cmd := &cobra.Command{
		Use:   "restore NAMESPACE/FUNCTION [KEY] --at TIME",
		Short: "Return the state of some keys to an earlier point",
		Long: `Replaces the values, maps and lists of one key, or of the keys that an SQL query returns. Timers,
windows, service calls and input positions stay as they are, so no output is repeated. Without --yes,
it only shows the difference.`,
		Example: `  weir state restore example/counter ann --at "10m ago"
  weir state restore example/counter --sql 'SELECT key FROM "example/counter" WHERE count < 0' --at "10m ago" --yes`,
		ValidArgsFunction: s.completeFunctions,
		Args: func(cmd *cobra.Command, args []string) error {
			switch err := arguments(1, 2)(cmd, args); {
			case err != nil:
				return err
			case (len(args) == 2) == (query != "") || queryAt != "" && query == "":
				return usererr.Usagef("give either a KEY or --sql QUERY")
			case at == "":
				return usererr.Usagef("--at is required; weir restore-points list JOB shows the choices")
			case cmd.Flags().Changed("state") && len(request.States) == 0:
				return usererr.Usagef("--state is empty; pass a state name, or omit it to restore all states")
			}
			return nil
		},
	}
	cutFlag(cmd, &at)
	cmd.Flags().StringVar(&query, "sql", "", "restore the keys in this query's only column, or in its column key")
	cmd.Flags().StringVar(&queryAt, "sql-at", "", "run the query on this point, as for --at (default: the current state)")
	cmd.Flags().StringSliceVar(&request.States, "state", nil, "restore only these states")
	acceptKeys(cmd)
	r := &keyReplacement{shell: s, route: "key-restores", verb: "restored", shown: 100}
	return r.command(cmd, func(ctx context.Context, args []string) (changes jobmanager.KeyChanges, err error) {
		if query == "" {
			request.KeyBytes = [][]byte{[]byte(args[0])}
		} else if request.KeyBytes, err = r.queryKeys(ctx, query, queryAt); err != nil {
			return changes, err
		}
		body, _ := json.Marshal(request) // it has only text and bytes
		return r.send(ctx, url.Values{"at": {at}}, "application/json", bytes.NewReader(body))
	})
}

func (r *keyReplacement) queryKeys(ctx context.Context, query, at string) (keys [][]byte, _ error) {
	request, err := sqlRequest(query, nil, r.in)
	if err != nil {
		return nil, err
	}
	var result jobmanager.SQLResult
	if err := r.client.Post(ctx, apiclient.Path("v1", "jobs", r.job, "sql")+apiclient.Query("at", at), request, &result); err != nil {
		return nil, err
	}
	r.warn(result.Warnings...)
	column := slices.Index(result.Columns, "key")
	if len(result.Columns) == 1 {
		column = 0
	} else if column < 0 {
		return nil, usererr.Usagef("the query returns the columns %q; select only the key, or name its column key", result.Columns)
	}
	var rows [][]recordtext.Bytes
	if err := json.Unmarshal(result.Rows, &rows); err != nil {
		return nil, fmt.Errorf("read the result: %w", err)
	}
	for i, row := range rows {
		if len(row[column]) == 0 {
			return nil, usererr.New(fmt.Sprintf("row %d of the query has an empty or NULL key; nothing was changed", i+1))
		}
		keys = append(keys, row[column])
	}
	return keys, nil
}
