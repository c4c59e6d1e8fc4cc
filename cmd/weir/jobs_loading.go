package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// describeLoading returns a line about an ingress that other inputs wait for.
func describeLoading(l *jobmanager.LoadingView) string {
	progress := count(l.Read) + " read"
	switch {
	case l.Stage == "waiting":
		progress = "not started"
	case l.Stage == "processing":
		progress += ", messages still queued or being retried"
	case l.Remaining > 0:
		progress += ", about " + count(l.Remaining) + " left"
	}
	held := slices.Clone(l.Holds)
	if l.HoldsHTTP {
		held = append(held, "HTTP requests")
	}
	if l.HoldsClock {
		held = append(held, "timers and expiry after a restore")
	}
	return printable(fmt.Sprintf("%s: %s; holds %s", l.Ingress, progress, strings.Join(held, ", ")))
}

func loadingRows(t *table, loading []jobmanager.LoadingView) {
	for i := range loading {
		t.row(loadingRow(&loading[i]))
	}
}

// loadingRow returns what a job is doing, and the details.
func loadingRow(l *jobmanager.LoadingView) (activity, details string) {
	if !l.HoldsTimers {
		return "loading", describeLoading(l)
	}
	awaited := "the backlog of " + l.Ingress
	if l.Stage == "processing" {
		awaited = count(l.Remaining) + " of its messages and service calls"
	} else if l.Remaining > 0 {
		awaited += ", about " + plural(l.Remaining, "record")
	}
	return "catching up", printable("timers wait for " + awaited)
}
