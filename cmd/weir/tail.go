package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// tail prints the timeline or the history of a key.
type tail struct {
	shell      *shell
	job        string
	limit      uint
	downstream bool
	past       bool
	at         string
}

func tailCommand(s *shell) *cobra.Command {
	t := &tail{shell: s}
	cmd := &cobra.Command{
		Use:   "tail FUNCTION KEY",
		Short: "Print each committed invocation of a key, with its state and effects",
		Example: `  weir tail example/counter ann
  weir tail example/counter ann --downstream
  weir tail example/counter ann --limit 10 -o json
  weir tail example/counter ann --past
  weir tail example/counter ann --past --at "1h ago"`,
		Args:              arguments(2, 2),
		ValidArgsFunction: s.completeFunctions,
		RunE: func(cmd *cobra.Command, args []string) error {
			function, err := functions.ParseTypeName(args[0])
			if err != nil {
				return usererr.Usagef("%v", err)
			}
			if args[1] == "" {
				return usererr.Usagef("KEY must not be empty")
			}
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			switch {
			case t.past && t.downstream:
				return usererr.Usagef("--downstream does not work with --past; run weir tail --past for each receiver")
			case t.past:
				return t.printPast(ctx, function, args[1])
			case t.at != "":
				return usererr.Usagef("--at needs --past")
			}
			if !cmd.Flags().Changed("timeout") {
				ctx = cmd.Context()
			}
			if err := t.follow(ctx, function, args[1]); cmd.Context().Err() == nil {
				return err
			}
			return nil // an interrupt is the normal end
		},
	}
	cmd.Flags().StringVar(&t.job, "job", "", "job to watch (default: the job that runs the function)")
	cmd.Flags().UintVar(&t.limit, "limit", 0, "exit after this many invocations, or with --past, print only the last ones (default: no limit)")
	cmd.Flags().BoolVar(&t.downstream, "downstream", false, "also print the invocations that the key's messages cause")
	cmd.Flags().BoolVar(&t.past, "past", false, "print the key's history and exit; the function needs history in module.yaml")
	cutFlag(cmd, &t.at)
	acceptKeys(cmd)
	return cmd
}

func (t *tail) follow(ctx context.Context, function functions.TypeName, key string) error {
	api, err := t.shell.api()
	if err != nil {
		return err
	}
	if t.job, err = api.JobOf(ctx, t.job, function); err != nil {
		return err
	}
	var last jobmanager.Timeline
	for printed := uint(0); ; {
		var page jobmanager.Timeline
		query := apiclient.Query("function", function.String(), "key", key, "cursor", last.Cursor, "wait", "true")
		if err := api.Call(ctx, http.MethodGet, apiclient.Path("v1", "jobs", t.job, "timeline")+query, nil, &page); err != nil {
			return err
		}
		t.report(function.String()+" "+recordtext.FormatKey(key), &last, &page)
		for i := range page.Invocations {
			if page.Invocations[i].Downstream && !t.downstream {
				continue
			}
			if err := t.print(&page.Invocations[i]); err != nil {
				return err
			}
			if printed++; printed == t.limit {
				return nil
			}
		}
		last = page
	}
}

// report writes the state of the capture, and any gap in it, to standard error.
func (t *tail) report(address string, last, page *jobmanager.Timeline) {
	switch {
	case page.Capturing && !last.Capturing:
		_, _ = fmt.Fprintf(t.shell.err, "Watching %s. Press Ctrl-C to stop.\n", address) // only a notice
	case !page.Capturing && (last.Capturing || last.Cursor == ""):
		t.shell.warn(fmt.Sprintf("waiting for the tasks of job %s; see weir jobs %s", t.job, t.shell.qualify(t.job)))
	}
	if page.Restarted {
		t.shell.warn("the capture was interrupted, so invocations may be missing")
	} else if lost := page.Skipped - last.Skipped + page.Missed; lost > 0 {
		t.shell.warn("skipped " + plural(int64(lost), "invocation") + " beyond the capture limit")
	}
}

func (t *tail) print(in *jobmanager.Invocation) error {
	switch t.shell.output {
	case "json":
		return json.NewEncoder(t.shell.out).Encode(in)
	case "yaml":
		return t.shell.show([]*jobmanager.Invocation{in}, nil)
	}
	_, err := fmt.Fprint(t.shell.out, invocationText(in))
	return err
}
