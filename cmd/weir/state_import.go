package main

import (
	"context"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func stateImportCommand(s *shell) *cobra.Command {
	var keyField string
	var ignore, types []string
	cmd := &cobra.Command{
		Use:   "import NAMESPACE/FUNCTION FILE",
		Short: "Load the state of keys from an export, JSON Lines or CSV",
		Long: `Checks the whole file, and with --yes commits all of it at one checkpoint. A line of weir state export
replaces all state of its key. Any other row has a field "key", and sets the states that its other
fields name. The FILE - is standard input. There is no time limit unless you set --timeout.`,
		Example: `  weir state import example/counter counter.jsonl --yes
  weir state import shop/customer customers.csv --key-field id --ignore created_at`,
		Args: arguments(2, 2),
	}
	cmd.Flags().StringVar(&keyField, "key-field", "", "field or column with the key (default: key)")
	cmd.Flags().StringSliceVar(&ignore, "ignore", nil, "fields or columns to skip")
	cmd.Flags().StringSliceVar(&types, "type", nil, "STATE=TYPE for the states of a remote function, or for values from before a migration")
	r := &keyReplacement{shell: s, route: "imports", verb: "imported", shown: 10}
	return r.command(cmd, func(ctx context.Context, args []string) (jobmanager.KeyChanges, error) {
		return sendFile(ctx, s, args[0], func(file io.Reader) (jobmanager.KeyChanges, error) {
			return r.send(ctx, url.Values{"keyField": {keyField}, "ignore": ignore, "type": types}, "application/octet-stream", file)
		})
	})
}
