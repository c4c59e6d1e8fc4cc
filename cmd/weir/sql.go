package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// maxQueryBytes is the API's limit.
const maxQueryBytes = 1 << 20

func sqlCommand(s *shell) *cobra.Command {
	var at, savepoint string
	var params []string
	cmd := &cobra.Command{
		Use:   "sql JOB [QUERY]",
		Short: "Query a job's state with SQL",
		Long: `Runs one SELECT statement, in SQLite's dialect, over a checkpoint or savepoint. Without a query, it
lists the tables and their columns. The query - is read from standard input. -o also accepts csv.`,
		Example: `  weir sql shop
  weir sql shop 'SELECT key, count FROM "example/counter" ORDER BY count DESC LIMIT 10'
  weir sql shop 'SELECT * FROM timers WHERE key = :key' --param key=ann -o csv
  weir sql --savepoint nightly - <report.sql`,
		Args: func(cmd *cobra.Command, args []string) error {
			if savepoint == "" {
				return arguments(1, 2)(cmd, args)
			}
			if at != "" || len(args) > 1 {
				return usererr.Usagef("--savepoint replaces JOB and --at; use weir sql --savepoint NAME [QUERY] or weir sql JOB [QUERY] --at NAME")
			}
			return nil
		},
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			path := apiclient.Path("v1", "savepoints", savepoint, "sql")
			if savepoint == "" {
				if strings.ContainsAny(args[0], " \n") {
					return usererr.Usagef("name the job before the query: weir sql JOB QUERY")
				}
				path, args = apiclient.Path("v1", "jobs", args[0], "sql"), args[1:]
			}
			if len(args) == 0 {
				return listTables(ctx, s, api, path+"/tables"+apiclient.Query("at", at))
			}
			request, err := sqlRequest(args[0], params, s.in)
			if err != nil {
				return err
			}
			return runSQL(ctx, s, api, path+apiclient.Query("at", at), request)
		}),
	}
	cutFlag(cmd, &at)
	cmd.Flags().StringVar(&savepoint, "savepoint", "", "query this savepoint instead of a JOB; its job may be deleted")
	cmd.Flags().StringArrayVar(&params, "param", nil, "NAME=VALUE for :NAME, or 1=VALUE for the first ?; a value that is not JSON is text (repeatable)")
	return cmd
}

// paramValue returns a JSON scalar or a blob as JSON. Anything else is text, exactly as it was typed,
// including a number that is out of range.
func paramValue(text string) any {
	var value any
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	switch v := value.(type) {
	case []any:
		return text
	case map[string]any:
		if len(v) != 1 || v["base64"] == nil {
			return text
		}
	case float64:
		if _, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err != nil && !strings.ContainsAny(text, ".eE") {
			return text
		}
	}
	return json.RawMessage(text)
}

func sqlRequest(query string, params []string, in io.Reader) (r deploy.SQLRequest, err error) {
	if query == "-" {
		text, err := io.ReadAll(io.LimitReader(in, maxQueryBytes+1))
		if err != nil {
			return r, fmt.Errorf("read the query: %w", err)
		}
		query = string(text)
	}
	if len(query) > maxQueryBytes {
		return r, usererr.Usagef("the query is longer than 1 MiB")
	}
	if !utf8.ValidString(query + strings.Join(params, " ")) { // JSON would replace the bytes
		return r, usererr.Usagef("the query and its parameters must be UTF-8; write other bytes as x'ff'")
	}
	values := map[string]any{}
	for _, param := range params {
		name, value, ok := strings.Cut(strings.TrimLeft(param, ":@$?"), "=")
		if !ok || name == "" || values[name] != nil {
			return r, usererr.Usagef("--param %q: want NAME=VALUE or NUMBER=VALUE, once for each parameter", param)
		}
		values[name] = paramValue(value)
	}
	r.Query = query
	r.Params, err = json.Marshal(values)
	return r, err
}

func runSQL(ctx context.Context, s *shell, api *apiclient.Client, path string, request deploy.SQLRequest) error {
	var result jobmanager.SQLResult
	if err := api.Post(ctx, path, request, &result); err != nil {
		return err
	}
	s.warn(result.Warnings...)
	var rows [][]any
	if err := apiclient.Decode(bytes.NewReader(result.Rows), &rows); err != nil {
		return fmt.Errorf("read the result: %w", err)
	}
	return showRows(s, result, result.Columns, rows)
}

func listTables(ctx context.Context, s *shell, api *apiclient.Client, path string) error {
	var schema jobmanager.SQLSchema
	if err := api.Call(ctx, http.MethodGet, path, nil, &schema); err != nil {
		return err
	}
	var rows [][]any
	for _, t := range schema.Tables {
		var columns []string
		for _, c := range t.Columns {
			columns = append(columns, c.Name)
		}
		rows = append(rows, []any{t.Name, t.Kind, strings.Join(columns, ", ")})
	}
	return showRows(s, schema, []string{"TABLE", "KIND", "COLUMNS"}, rows)
}
