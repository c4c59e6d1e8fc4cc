package main

import "github.com/spf13/cobra"

func (s *shell) restart() *cobra.Command {
	return s.change("restart", "Restart a job from a checkpoint",
		"A running job takes a final checkpoint first. Any other job resumes from its last checkpoint.",
		"restarted")
}
