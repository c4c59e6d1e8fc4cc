package main

import (
	"bytes"
	"context"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func workflowsQueryCommand(s *shell) *cobra.Command {
	return withReply(s, new(string), &cobra.Command{
		Use:     "query TYPE KEY NAME [VALUE]",
		Short:   "Print a run's reply to a query",
		Long:    "Calls a query handler, which cannot change the run. A VALUE of - is read from standard input.",
		Example: "  weir workflows query shop/checkout order-17 progress",
	})
}

func workflowsUpdateCommand(s *shell) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "update TYPE KEY NAME [VALUE]",
		Short:   "Send an update to a run and print its reply",
		Long:    "Calls an update handler, and waits for it to return. A VALUE of - is read from standard input.",
		Example: `  weir workflows update shop/checkout order-17 address '{"city":"Oslo"}'`,
	}
	return withReply(s, cmd.Flags().String("idempotency-key", "", "makes the command safe to repeat"), cmd)
}

// withReply makes cmd call the kind of handler that has its name, and print the reply.
func withReply(s *shell, idempotency *string, cmd *cobra.Command) *cobra.Command {
	cmd.Args = arguments(3, 4)
	acceptKeys(cmd)
	return withRuns(s, cmd, func(ctx context.Context, target runTarget, args []string) error {
		var reply jobmanager.WorkflowValue
		if err := target.send(ctx, s, cmd.Name(), args[2:], *idempotency, &reply); err != nil {
			return err
		}
		if s.output != "table" {
			return s.show(reply, nil)
		}
		return showReply(s, apiclient.Reply{Body: reply.Text + string(reply.Bytes)}, false)
	})
}

// send posts a signal, query or update. args are its name and an optional value.
func (r runTarget) send(ctx context.Context, s *shell, kind string, args []string, idempotency string, response any) (err error) {
	var value []byte
	if len(args) == 2 {
		if value, err = s.argument(ctx, args[1]); err != nil {
			return err
		}
	}
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	if idempotency != "" {
		header.Set("Idempotency-Key", idempotency)
	}
	return r.api.Do(ctx, http.MethodPost, r.path("/run/"+kind, "name", args[0]), header, bytes.NewReader(value), response)
}
