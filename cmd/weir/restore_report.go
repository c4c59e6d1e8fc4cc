package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/replayplan"
)

func restoreReportCommand(s *shell) *cobra.Command {
	var acknowledge bool
	var limit int
	cmd := &cobra.Command{
		Use:   "restore-report JOB",
		Short: "Show or acknowledge what the replay of the last restore did differently",
		Long: `Lists held calls, calls that were no longer made, requests that got another answer, and input that overtook
the result of a held call. It does not compare state; weir state diff does.
The job has a warning until you acknowledge the report. Decide the held calls first. The job then restarts briefly.`,
		Example: `  weir restore-report shop
  weir restore-report shop --acknowledge`,
		Args:              arguments(1, 1),
		ValidArgsFunction: s.completeJobs,
	}
	cmd.Flags().BoolVar(&acknowledge, "acknowledge", false, "end the warning, and stop holding further calls")
	cmd.Flags().IntVar(&limit, "limit", 100, "maximum number of calls or requests of each kind")
	cmd.RunE = s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
		if limit < 1 {
			return usererr.Usagef("--limit must be at least 1")
		}
		var report replayplan.RestoreReport
		job, path := args[0], apiclient.Path("v1", "jobs", args[0], "restore-report")
		err := s.withProgress("reading the report of "+job, func() error {
			if acknowledge {
				return api.Post(ctx, path+"/acknowledge", nil, &report)
			}
			return api.Call(ctx, http.MethodGet, path+apiclient.Query("limit", strconv.Itoa(limit)), nil, &report)
		})
		if err != nil {
			return err
		}
		if !qualified.Is(job) {
			job = qualified.Join(job, api.Namespace)
		}
		return s.show(report, func(t *table) { restoreReportRows(t, job, &report) })
	})
	return cmd
}

func restoreReportRows(t *table, job string, r *replayplan.RestoreReport) {
	if r.Restored.IsZero() {
		t.row("Job " + job + " has no report. A restore makes one if the job keeps its input.")
		return
	}
	restored := job + " at " + r.Restored.Format(reportTime)
	if r.Point != 0 {
		restored += fmt.Sprintf(", to restore point %d", r.Point)
	}
	if !r.Backup.IsZero() {
		restored += ", from a backup of " + r.Backup.Format(reportTime)
	}
	if r.NewOffsets {
		t.row("new offsets", restored)
		differenceRows(t, job, r)
		acknowledgementRows(t, job, r)
		return
	}
	t.row("restored", restored)
	differenceRows(t, job, r)
	if r.Undo != 0 {
		t.row("to undo", fmt.Sprintf("weir restore %s --at %d, which prints the plan", job, r.Undo))
	} else {
		t.row("to undo", "not possible, because the job has no restore point with the replaced state")
	}
	acknowledgementRows(t, job, r)
}

const reportTime = "2006-01-02 15:04:05.000 UTC"

// differenceRows is the part of a report that the output of a restore shares.
func differenceRows(t *table, job string, r *replayplan.RestoreReport) {
	if r.Replaying {
		t.row("incomplete", "the replay is still running; see weir restore-report "+job+" after it has finished")
	}
	if r.Gap {
		t.row("incomplete", gapText)
	}
	if r.Missing > 0 {
		t.row("not replayed", plural(r.Missing, "input")+", omitted or erased; the state lacks the effects")
	}
	if r.Calls != nil {
		reportedCallRows(t, job, r)
	}
	for _, a := range r.Answers {
		listedRows(t, job, "request", &a)
	}
	if r.Overtook != nil {
		listedRows(t, job, "input", r.Overtook)
	}
	if r.Unchecked > 0 {
		t.row("unchecked", plural(r.Unchecked, "request")+" from Weir 0.5.0, which kept no answers; one that was refused may have succeeded")
	}
	if r.NewOffsets {
		t.row("not compared", "calls, answers and state, because nothing records what the repeated records did at first")
		return
	}
	if !r.Backup.IsZero() {
		t.row("not compared", "calls, answers and state, because nothing records what the original did after the backup")
		return
	}
	if len(r.Answers) == 0 && !r.Replaying {
		t.row("answers", "no replayed request got another status or reply"+ifIncomplete(r))
	}
	state := "not compared"
	if r.Undo != 0 {
		state += fmt.Sprintf("; weir state diff %s %d shows the keys that differ from before the restore", job, r.Undo)
	}
	t.row("state", state)
}

func listedRows(t *table, job, noun string, a *replayplan.ChangedAnswers) {
	t.row(strings.ReplaceAll(a.Kind, "-", " "), plural(a.Total, noun)+" "+a.Meaning)
	for _, q := range a.Requests {
		t.row("", replayedRequestText(&q))
	}
	if more := a.Stored - int64(len(a.Requests)); more > 0 {
		t.row("", fmt.Sprintf("and %d more; list them with weir restore-report %s --limit %d", more, job, a.Stored))
	}
	if a.Total > a.Stored {
		t.row("", fmt.Sprintf("%d are not listed, because of the report's limit or an erasure", a.Total-a.Stored))
	}
	if a.Kind == "kept-refused" {
		t.row("", "see weir dlq list "+job)
	}
}

func ifIncomplete(r *replayplan.RestoreReport) string {
	if r.Gap || r.Missing > 0 {
		return " in the input that was kept"
	}
	return ""
}

func reportedCallRows(t *table, job string, r *replayplan.RestoreReport) {
	calls := r.Calls
	row := func(c *replayplan.Call, detail string) {
		t.row("", fmt.Sprintf("%s  %s  %s  %s", c.Function, printable(c.Key), requestLine(c), detail))
	}
	more := func(n int) {
		if n > 0 {
			t.row("", fmt.Sprintf("and %d more", n))
		}
	}
	if calls.TotalHeld > 0 {
		t.row("held", plural(calls.TotalHeld, "call")+" for you to decide; see weir calls list "+job)
	}
	for _, c := range calls.Held {
		row(&c.Call, string(c.Reason))
	}
	more(calls.TotalHeld - len(calls.Held))
	if calls.TotalDecided > 0 {
		t.row("decided", plural(calls.TotalDecided, "call")+"; see weir calls list "+job)
	}
	for _, c := range calls.Decided {
		row(&c.Call, decisionText(&c))
	}
	more(calls.TotalDecided - len(calls.Decided))
	if calls.TotalUnmade > 0 {
		meaning := "whose effects remain"
		if calls.Unsettled {
			meaning = "which may still follow a held call, so reverse none yet"
		}
		t.row(unmadeLabel(calls), plural(calls.TotalUnmade, "call")+" from before the restore, "+meaning+"; see weir calls list "+job)
	}
	for _, c := range calls.Unmade {
		detail := outcomeText(&c)
		for _, instead := range c.Instead {
			detail += "; instead " + cmp.Or(instead.Path, "/") + " " + actionTexts[instead.Action]
		}
		row(&c.Call, detail)
	}
	more(calls.TotalUnmade - len(calls.Unmade))
	if r.RepeatedCalls {
		t.row("unchecked", "service calls, because --accept-repeats has sent them all")
	} else if calls.TotalHeld+calls.TotalUnmade == 0 && !r.Replaying {
		text := "none is held or no longer made" + ifIncomplete(r)
		if !r.Backup.IsZero() {
			text = "none is held"
		}
		t.row("calls", text)
	}
}

func replayedRequestText(q *replayplan.ReplayedRequest) string {
	target, status := q.Function, ""
	if q.Before != 0 {
		status = "  " + strconv.Itoa(q.Before)
	}
	if q.Handler != "" {
		target += "#" + q.Handler
	}
	if q.After != 0 && q.After != q.Before {
		status += " -> " + strconv.Itoa(q.After)
	}
	return fmt.Sprintf("%s  %s  %s%s", q.Time.Format(reportTime), target, printable(q.Key), status)
}

func acknowledgementRows(t *table, job string, r *replayplan.RestoreReport) {
	command := "weir restore-report " + job + " --acknowledge"
	held := r.Calls != nil && r.Calls.TotalHeld > 0
	switch {
	case !r.Acknowledged.IsZero():
		t.row("acknowledged", r.Acknowledged.Format(reportTime))
	case held:
		t.row("to accept", "decide the held calls first, and then run "+command)
	case r.HoldsCalls:
		t.row("to accept", command+"; until then, calls that replayed input causes later are held too")
	case len(r.Answers) > 0 || r.Overtook != nil || r.Unchecked+r.Missing > 0 || r.Gap:
		t.row("to accept", command)
	}
	if !r.HoldsUntil.IsZero() {
		t.row("holds calls", "of replayed input at least until "+r.HoldsUntil.Format(reportTime)+", even after the acknowledgement, because its timers may have fired in the original")
	}
}
