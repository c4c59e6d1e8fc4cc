package main

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/access"
	"github.com/weir-run/weir/internal/apiclient"
)

func auditCommand(s *shell) *cobra.Command {
	var limit int
	var before string
	cmd := &cobra.Command{
		Use: "audit", Short: "Show who changed what, newest first", Example: "  weir audit --limit 20", Args: arguments(0, 0),
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, _ []string) error {
			var entries []access.AuditEntry
			query := url.Values{"limit": {strconv.Itoa(limit)}, "before": {before}}
			if err := api.Call(ctx, http.MethodGet, "/v1/audit?"+query.Encode(), nil, &entries); err != nil {
				return err
			}
			return s.show(entries, func(t *table) {
				t.row("TIME", "PRINCIPAL", "NAMESPACE", "OPERATION", "STATUS", "TARGET", "DETAIL")
				for _, e := range entries {
					status := "unknown"
					if e.Status != 0 {
						status = strconv.Itoa(e.Status)
					}
					t.row(e.Time.Format(time.RFC3339), e.Principal, e.Namespace, e.Operation, status, e.Target, or(e.Detail))
				}
			})
		}),
	}
	cmd.Flags().IntVar(&limit, "limit", 100, "maximum number of entries")
	cmd.Flags().StringVar(&before, "before", "", "show only entries older than the one with this ID, which -o json prints")
	return cmd
}
