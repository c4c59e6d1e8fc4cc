package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// eventTimeRows shows a job's watermark, the functions that are behind it, and its late data.
func eventTimeRows(t *table, e *jobmanager.EventTimeView) {
	if e == nil {
		return
	}
	watermark := e.Watermark.Format(time.RFC3339Nano)
	switch {
	case e.Ended:
		watermark = "end of input"
	case e.Watermark.IsZero():
		watermark = "none yet"
	}
	if e.Slowest != "" && !e.Ended {
		watermark += ", waiting for " + printable(e.Slowest)
	}
	if e.Reason != "" && !e.Ended {
		watermark += " (" + printable(e.Reason) + ")"
	} else if e.Watermark.IsZero() {
		watermark += " (every partition needs a record, or watermark.idleTimeout)"
	}
	t.row("watermark", watermark)
	names := slices.AppendSeq(slices.Collect(maps.Keys(e.Functions)), maps.Keys(e.Waiting))
	slices.Sort(names)
	for _, function := range slices.Compact(names) {
		text, at := "none yet", e.Functions[function]
		if !at.IsZero() {
			text = at.Format(time.RFC3339Nano)
		}
		if text += " in " + function; e.Waiting[function] != "" {
			text += ", waiting for " + printable(e.Waiting[function])
		}
		if at.Before(e.Watermark) {
			t.row("watermark", text)
		}
	}
	if e.OrderedBytes > 0 {
		t.row("waiting", "about "+size(e.OrderedBytes)+" of messages and timers in ordered functions")
	}
	t.row("event times", fmt.Sprintf("%s late, %s too far ahead", count(e.Late), count(e.Outliers)))
}
