package main

import (
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/project"
)

func sdkCommand(s *shell) *cobra.Command {
	return parentCommand("sdk", "Manage a project's copy of the SDK",
		"weir new copies the SDK into the folder weir-sdk, so a project does not change when Weir does.",
		"  weir sdk update", sdkUpdateCommand(s))
}

func sdkUpdateCommand(s *shell) *cobra.Command {
	return &cobra.Command{
		Use:   "update [FOLDER]",
		Short: "Replace a project's SDK with the one in this release",
		Long: `Replaces weir-sdk in FOLDER (default: the current folder), or creates it if it is missing. The
previous copy, with any changes you made to it, moves to .weir-sdk-backup-N. No other file changes.`,
		Example: "  weir sdk update && weir build",
		Args:    arguments(0, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			folder := s.dir
			if len(args) == 1 {
				folder = s.env().Abs(args[0])
			}
			u, err := project.UpdateSDK(folder)
			if err != nil {
				return err
			}
			return s.show(u, func(t *table) {
				if !u.Changed {
					t.row("unchanged", s.env().Rel(u.Folder)+" is up to date")
					return
				}
				t.row("updated", s.env().Rel(u.Folder)+" to the SDK of weir "+releaseVersion())
				if u.Backup != "" {
					t.row("backup", s.env().Rel(u.Backup)+" holds the previous copy; delete it if you made no changes there")
				}
				for _, path := range u.Removed {
					t.row("moved", path+" is not part of this SDK, so only the backup has it")
				}
			})
		},
	}
}
