package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// pendingRows adds a key's timers, service calls and held replies below its states. pending may be nil.
func pendingRows(t *table, pending *jobmanager.PendingView) {
	if pending == nil {
		return
	}
	t.row()
	t.row("PENDING", "TOKEN", "DUE (UTC)", "TO")
	for _, item := range pending.Items {
		kind, to, failures := "timer", item.Function+" "+item.Key, ""
		if call := item.Call; call != nil {
			kind, to = "call", call.Service+" "+call.Method+" "+cmp.Or(call.Path, "/")
			if call.Attempts > 0 {
				failures = plural(call.Attempts, "failed attempt") + ": " + call.LastError
			}
		}
		if item.Waiting {
			kind = "message"
		}
		due := clock(item.Due)
		if item.EventTime {
			due = "watermark " + item.Due.Format(time.RFC3339Nano)
		}
		t.row(kind, cmp.Or(item.Token, "-"), due, to, failures)
	}
	for _, hold := range pending.Holds {
		t.row("hold", hold.Token, "-", plural(hold.Requests, "request"), hold.Failure)
	}
	if more := pending.Total + pending.TotalHolds - len(pending.Items) - len(pending.Holds); more > 0 {
		t.row(fmt.Sprintf("and %s more", count(more)))
	}
}
