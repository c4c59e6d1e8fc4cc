package main

import (
	"net/url"

	"github.com/spf13/cobra"
)

func (s *shell) stop() *cobra.Command {
	var savepoint bool
	var name string
	cmd := s.changeBy("stop", "Take a final checkpoint and stop the job",
		`Publishes all committed output before the job stops. Pending messages stay in the checkpoint: weir
restart processes them, and weir delete discards them.`,
		"stopped", func() string {
			if !savepoint && name == "" {
				return ""
			}
			return "?" + url.Values{"savepoint": {"true"}, "savepointName": {name}}.Encode()
		})
	cmd.Flags().BoolVar(&savepoint, "savepoint", false, "create a savepoint from the final checkpoint")
	cmd.Flags().StringVar(&name, "name", "", "savepoint name (default: the job name and the time)")
	return cmd
}
