package main

import "github.com/spf13/cobra"

func (s *shell) pause() *cobra.Command {
	return s.change("pause", "Take a final checkpoint and pause the job",
		"The job releases its slots and keeps its state. Use weir resume to continue.",
		"paused")
}
