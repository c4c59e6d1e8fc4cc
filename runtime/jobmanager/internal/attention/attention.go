// Package attention lists what an operator must look at although a job makes progress: work that waits
// for a decision, and warnings about correctness.
package attention

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// List returns the items for a job's counts, followed by its warnings in a stable order.
func List(job *api.JobView, warnings checkpoint.Warnings) (items []api.AttentionItem) {
	count := func(n uint64, code, noun, advice string) {
		if n > 1 {
			noun += "s"
		}
		if n > 0 {
			items = append(items, api.AttentionItem{Warning: functions.Warning{Code: code, Text: fmt.Sprintf("%d %s; %s %s", n, noun, advice, job.Name)}})
		}
	}
	count(job.DeadLetters, "dead-letters", "open dead letter", "see weir dlq list")
	count(job.LateRecords, "late-records", "late record", "window results are incomplete; see weir help windows and weir dlq list")
	count(job.PausedRuns, "paused-runs", "paused workflow run", "see weir workflows list --status paused")
	if job.UnconfirmedBackup != "" {
		items = append(items, api.AttentionItem{Warning: functions.Warning{Code: "restore-unconfirmed", Text: fmt.Sprintf(
			"restored from backup %s; if the original is gone, run weir backups resume %s --original-gone", job.UnconfirmedBackup, job.Name)}})
	}
	if o := job.Owner; o != nil && o.Restored != "" && job.State == lifecycle.Suspended {
		items = append(items, api.AttentionItem{Warning: functions.Warning{Code: "restore-awaits-owner", Text: fmt.Sprintf(
			"restored from backup %s, and stopped until %s starts it; see kubectl get weirjobs; if that resource was renamed, set adopt: true in the new one; if the job was retired, run weir delete %s", o.Restored, o.Name, job.Name)}})
	}
	counts := len(items)
	for _, w := range warnings {
		items = append(items, api.AttentionItem{Warning: w.Warning, LastSeen: w.Time})
	}
	slices.SortStableFunc(items[counts:], func(a, b api.AttentionItem) int {
		return strings.Compare(a.Code+" "+a.Subject, b.Code+" "+b.Subject)
	})
	return items
}

// OfReport returns the warning about a report that awaits its acknowledgement, if m has one.
func OfReport(job string, m *checkpoint.Manifest) checkpoint.Warnings {
	r := m.Report
	if !r.Open() || !r.Matters() {
		return nil
	}
	var changed int64
	for kind, n := range r.Counts {
		if !slices.Contains([]report.Kind{report.Unchecked, report.Gap, report.Missing, report.Overtook}, report.Kind(kind)) {
			changed += n
		}
	}
	text := "the report of a restore is not acknowledged"
	if r.Resumed != 0 && r.Backup == 0 {
		text = "the report of new offsets is not acknowledged"
	} else if changed > 0 {
		text += fmt.Sprintf(", and %d request(s) got another answer in its replay", changed)
	}
	if n := r.Counts[string(report.Overtook)]; n > 0 {
		text += fmt.Sprintf("; %d input(s) may have overtaken the result of a held call", n)
	}
	if r.HoldsCalls {
		text += "; decide any held calls first"
	}
	return checkpoint.Warnings{{Warning: functions.Warning{Code: "restore-report", Text: text + "; see weir restore-report " + job}}}
}
