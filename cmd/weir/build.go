package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/project"
)

func buildCommand(s *shell) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "build [FOLDER]",
		Short: "Compile functions to a WASM module",
		Long: `Builds the modules listed in the module.yaml of FOLDER (default: the current folder). Without a
module.yaml, compiles the Go package in FOLDER to FOLDER.wasm.`,
		Example: `  weir build
  weir build ./counter --file /tmp/counter.wasm`,
		Args: arguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			folder := s.dir
			if len(args) == 1 {
				folder = s.env().Abs(args[0])
			}
			if file != "" {
				file = s.env().Abs(file)
			}
			plan := project.LoadForBuild(s.env(), folder, file)
			s.warn(plan.Warnings...)
			var all []project.Built
			err := s.withProgress("compiling "+filepath.Base(folder), func() (err error) {
				all, err = plan.Build(cmd.Context(), s.environ)
				return err
			})
			for _, b := range all {
				err = errors.Join(err, s.show(b, func(t *table) { t.row("built", buildSummary(b)) }))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "compile the Go package to this file, ignoring module.yaml")
	return cmd
}

func buildSummary(b project.Built) string {
	return fmt.Sprintf("%s  %s in %s", filepath.Base(b.File), size(b.Bytes), span(time.Duration(b.Millis*float64(time.Millisecond))))
}
