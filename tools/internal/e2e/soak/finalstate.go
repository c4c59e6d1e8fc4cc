package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

const stateViewer = "final account state"

// checkFinalState checks the last checkpoint of the stopped job.
func checkFinalState(ctx context.Context, c client, m *model.Model) error {
	var errs []error
	totals := map[string]int64{}
	for _, function := range []string{"account", "merchant", "session", "tumbling", "sliding"} {
		lines, err := c.do(ctx, request{path: "/v1/jobs/shop/state/shop/" + function + "?values=true", header: map[string]string{"Accept": "application/x-ndjson"}})
		errs = append(errs, err)
		for line := range strings.Lines(lines) {
			var entry struct {
				Key    string
				States struct {
					Account model.Account
					Total   int64
				}
			}
			errs = append(errs, json.Unmarshal([]byte(line), &entry))
			switch function {
			case "account":
				errs = append(errs, m.View(stateViewer, entry.Key, entry.States.Account))
			case "merchant":
				totals[entry.Key] = entry.States.Total
			default:
				errs = append(errs, fmt.Errorf("a %s window has state after its firing: %s", function, line))
			}
		}
	}
	// Before the states are read, the concurrent check of progress would find them overdue.
	for i := range accounts {
		m.Watch(stateViewer, accountName(i))
	}
	view, err := c.job(ctx, "shop")
	want := uint64(m.Totals()["payment"] + inputPartitions)
	if err == nil && (view.Totals == nil || view.Totals.Ingresses["payments"].Delivered != want) {
		err = fmt.Errorf("the job's totals are %+v, want %d delivered records", view.Totals, want)
	}
	return errors.Join(append(errs, err, m.CheckMerchants(totals), m.Missing(time.Now()))...)
}
