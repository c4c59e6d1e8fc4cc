package main

import "github.com/spf13/cobra"

func (s *shell) cancel() *cobra.Command {
	cmd := s.change("cancel", "Stop a job without a final checkpoint",
		`After weir restart, the job processes input again from its last checkpoint.

Committed output is still published. If the broker is permanently lost, use --discard-output; weir
jobs JOB then reports the discarded output.`,
		"canceled")
	discard := cmd.Flags().Bool("discard-output", false, "discard committed output that has not been published")
	cancel, drop := cmd.RunE, s.change("discard-output", "", "", "canceled").RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *discard {
			return drop(cmd, args)
		}
		return cancel(cmd, args)
	}
	return cmd
}
