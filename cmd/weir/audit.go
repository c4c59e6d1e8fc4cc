package main

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/shared/access"
)

func auditCommand(s *shell) *cobra.Command {
	var limit int
	var before string
	cmd := &cobra.Command{
		Use: "audit", Short: "Show who changed what, newest first", Example: "  weir audit --limit 20", Args: arguments(0, 0),
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, _ []string) error {
			entries, err := auditEntries(ctx, api, before, limit)
			if err != nil {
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

// auditPage is the number of entries per request while searching for those of one namespace.
const auditPage = 1000

// auditEntries returns the newest entries of the client's namespace, or of all if it has none.
func auditEntries(ctx context.Context, api *apiclient.Client, before string, limit int) ([]access.AuditEntry, error) {
	entries := []access.AuditEntry{}
	for size := limit; ; size = auditPage {
		var page []access.AuditEntry
		query := url.Values{"limit": {strconv.Itoa(size)}, "before": {before}}
		if err := api.Call(ctx, http.MethodGet, "/v1/audit?"+query.Encode(), nil, &page); err != nil {
			return nil, err
		}
		for _, e := range page {
			if before = e.ID; len(entries) < limit && (api.Namespace == "" || e.Namespace == api.Namespace) {
				entries = append(entries, e)
			}
		}
		if len(page) < size || len(entries) >= limit {
			return entries, nil
		}
	}
}
