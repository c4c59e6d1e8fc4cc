package main

import "github.com/spf13/cobra"

func (s *shell) rollback() *cobra.Command {
	return s.change("rollback", "Roll a job back to its previous version",
		"Switches to the previous version at the next checkpoint. State is not rolled back.",
		"rolled back")
}
