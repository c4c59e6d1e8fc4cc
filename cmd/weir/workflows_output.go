package main

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// runCellWidth limits the characters of a value or an error in a table of runs or steps.
const runCellWidth = 120

func runListRows(t *table, runs []jobmanager.WorkflowRun) {
	t.row("WORKFLOW", "KEY", "VERSION", "STATUS", "STARTED", "STEPS", "DETAIL")
	for i := range runs {
		r, unread := &runs[i], ""
		if r.Unread > 0 {
			unread = plural(r.Unread, "unread signal")
		}
		t.row(r.Workflow, runKey(r), runVersion(r), runStatus(r), clock(r.Started), count(r.StepCount), runCell(cmp.Or(r.Error, waitingText(r), unread)))
	}
}

// runVersion adds the module of a run that is not on the current code.
func runVersion(r *jobmanager.WorkflowRun) string {
	if r.EarlierCode {
		return fmt.Sprintf("%d, on earlier code %s", r.Version, shortDigest(r.Module))
	}
	return cmp.Or(ifSet(r.Version), "-")
}

// runStatusRows shows where a run stands. label precedes its name.
func runStatusRows(t *table, label string, r *jobmanager.WorkflowRunDetail) {
	t.row(label, r.Workflow+" "+runKey(&r.WorkflowRun))
	t.row("status", runStatus(&r.WorkflowRun))
	for _, row := range [][2]string{
		{"waiting for", waitingText(&r.WorkflowRun)}, {"reason", r.CancelReason}, {"error", r.Error}, {"where", r.Where}, {"result", runValue(r.Result)},
	} {
		if row[1] != "" {
			t.row(row[0], row[1])
		}
	}
	for i := range r.Steps {
		if step := &r.Steps[i]; step.Status == "unknown" {
			t.row("unknown outcome", fmt.Sprintf("step %d, %s, may have taken effect", step.Number, stepText(step)))
		}
	}
}

func runDetailRows(t *table, r *jobmanager.WorkflowRunDetail) {
	runStatusRows(t, "run", r)
	if r.Status != "pending" {
		t.row("version", runVersion(&r.WorkflowRun))
		t.row("input", cmp.Or(runValue(r.Input), "(empty)"))
		t.row("started", clock(r.Started))
		t.row("updated", clock(r.Updated))
		t.row("journal", plural(r.StepCount, "step")+", "+size(r.JournalBytes))
	}
	if r.Generation > 0 {
		t.row("continued", plural(r.Generation, "time"))
	}
	if r.Resets > 0 {
		t.row("reset", plural(r.Resets, "time"))
	}
	if r.Duplicates > 0 {
		t.row("ignored", fmt.Sprintf("%s, %s with a different input", plural(r.Duplicates, "duplicate start"), count(r.Conflicts)))
	}
	for _, signal := range r.Signals {
		t.row("unread signal", strings.TrimSpace(signal.Name+" "+runValue(signal.Value)))
	}
	if len(r.Steps) == 0 {
		return
	}
	t.row()
	t.row("STEP", "ACTION", "STATUS", "STARTED", "TOOK", "RESULT", "SENT")
	streamed := len(r.Steps) < r.StepCount // completed reads are not listed
	for i := 0; i < len(r.Steps); i++ {
		step, took := &r.Steps[i], "-"
		if streamed {
			if n := repeatedSteps(r.Steps, i); n >= minFoldedSteps {
				t.row("…", count(n)+" more like these; see -o json", step.Status, clock(step.Started), "-", "-", "")
				i += n - 1
				continue
			}
		}
		if !step.Ended.IsZero() {
			took = span(step.Ended.Sub(step.Started))
		}
		outcome := cmp.Or(runCell(step.Error), runValue(step.Result))
		if step.Attempts > 0 {
			outcome = fmt.Sprintf("%s: %s; next at %s", plural(step.Attempts, "failed attempt"), runCell(step.LastError), clock(step.Due))
		} else if step.Received > 0 && step.Kind == "request" {
			outcome = plural(step.Received, "part") + ": " + outcome
		} else if step.Received > 0 {
			outcome = fmt.Sprintf("%s received, last: %s", count(step.Received), outcome)
		}
		sent := runValue(step.Input)
		if step.Truncated && !strings.HasSuffix(sent, "…") {
			sent += "…"
		}
		t.row(step.Number, stepText(step), stepStatus(step), clock(step.Started), took, cmp.Or(outcome, "-"), sent)
	}
}

// A loop over a streamed response repeats up to loopSteps steps per part. The table shows minFoldedSteps
// or more of those as one row.
const loopSteps, minFoldedSteps = 4, 10

// repeatedSteps counts the completed steps, starting at a position, that repeat one just before it.
func repeatedSteps(steps []jobmanager.WorkflowStep, from int) (n int) {
	for _, s := range steps[from:] {
		same := func(shown jobmanager.WorkflowStep) bool {
			return shown.Kind == s.Kind && shown.Target == s.Target && shown.Key == s.Key
		}
		if s.Status != "completed" || s.Kind == "request" || !slices.ContainsFunc(steps[max(from-loopSteps, 0):from], same) {
			break
		}
		n++
	}
	return n
}

func stepStatus(step *jobmanager.WorkflowStep) string {
	switch {
	case step.Attempts > 0:
		return "retrying"
	case step.Kind == "request" && step.Code != 0 && step.Status != "unknown":
		return fmt.Sprintf("%s (%d)", step.Status, step.Code)
	}
	return step.Status
}

func runKey(r *jobmanager.WorkflowRun) string {
	return recordtext.FormatKey(cmp.Or(string(r.KeyBytes), r.Key))
}

func runStatus(r *jobmanager.WorkflowRun) string {
	status := r.Status
	if r.Status == "running" && r.Attempts > 0 {
		status += ", retrying"
	}
	if r.Cancelling {
		status += ", cancelling"
	}
	return status
}

func waitingText(r *jobmanager.WorkflowRun) string {
	steps := make([]string, len(r.Waiting))
	for i := range r.Waiting {
		steps[i] = stepText(&r.Waiting[i])
	}
	return strings.Join(steps, ", ")
}

func stepText(step *jobmanager.WorkflowStep) string {
	if (step.Kind == "sleep" || step.Kind == "condition") && !step.Due.IsZero() {
		return step.Kind + " until " + clock(step.Due)
	}
	return runCell(strings.TrimSpace(strings.TrimSpace(step.Kind+" "+step.Target) + " " + cmp.Or(string(step.KeyBytes), step.Key)))
}

func runValue(v *jobmanager.WorkflowValue) string {
	switch {
	case v == nil:
		return ""
	case v.Bytes != nil:
		return runCell("base64:" + base64.StdEncoding.EncodeToString(v.Bytes))
	}
	return runCell(v.Text)
}

func runCell(text string) string {
	if short := fmt.Sprintf("%.*s", runCellWidth, text); len(short) < len(text) {
		return short + "…"
	}
	return text
}
