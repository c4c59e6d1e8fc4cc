package main

import (
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
)

func schemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of module.yaml",
		Long: `Editors use the schema to complete and check module.yaml. weir new saves it in each project as
module.schema.json; replace that file after you upgrade Weir.`,
		Example: "  weir schema > module.schema.json",
		Args:    arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := cmd.OutOrStdout().Write(functions.JSONSchema())
			return err
		},
	}
}
