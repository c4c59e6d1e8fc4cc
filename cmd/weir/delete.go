package main

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/apiclient"
)

func (s *shell) delete() *cobra.Command {
	return &cobra.Command{
		Use:               "delete JOB",
		Short:             "Delete a stopped job with its versions, state and checkpoints",
		Example:           "  weir stop ad-billing && weir delete ad-billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.asking(func(ctx context.Context, api *apiclient.Client, args []string) error {
			if err := api.Call(ctx, http.MethodDelete, apiclient.Path("v1", "jobs", args[0]), nil, nil); err != nil {
				return err
			}
			return s.show(map[string]string{"deleted": args[0]}, func(t *table) { t.row("deleted", args[0]) })
		}),
	}
}
