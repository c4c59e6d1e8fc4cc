package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func jobsCommand(s *shell) *cobra.Command {
	var dismiss bool
	cmd := &cobra.Command{
		Use:   "jobs [JOB]",
		Short: "List jobs, or describe one",
		Long: `Lists jobs, or describes one. A job that makes no progress is marked as stalled, with the cause. DLQ
counts the dead letters that are neither redriven nor deleted. Open dead letters, paused workflow runs
and warnings about correctness follow the table; see weir help warnings.`,
		Example: `  weir jobs
  weir jobs ad-billing -o json`,
		Args:              arguments(0, 1),
		ValidArgsFunction: s.completeJobs,
		RunE: s.withAPI(func(ctx context.Context, api *apiclient.Client, args []string) error {
			if dismiss {
				if len(args) == 0 {
					return usererr.Usagef("--dismiss needs the name of a job")
				}
				if err := api.Post(ctx, apiclient.JobAction(args[0], "dismiss-warnings"), nil, new(jobmanager.JobView)); err != nil {
					return err
				}
			}
			if len(args) == 1 {
				return describeJob(ctx, s, api, args[0])
			}
			var jobs []jobmanager.JobView
			if err := api.Get(ctx, &jobs, "v1", "jobs"); err != nil {
				return err
			}
			return s.show(jobs, func(t *table) { jobsTable(t, jobs) })
		}),
	}
	cmd.Flags().BoolVar(&dismiss, "dismiss", false, "hide the warnings that the job has raised, until they occur again")
	return cmd
}

func jobsTable(t *table, jobs []jobmanager.JobView) {
	t.row("JOB", "STATE", "VER", "TASKS", "IN/s", "OUT/s", "LAG", "EPOCH", "P99", "DLQ", "RESTARTS")
	for i := range jobs {
		t.row(jobCells(&jobs[i])...)
	}
	for i := range jobs {
		if j := &jobs[i]; j.Stalled != "" {
			t.row(j.Name + " is stalled: " + printable(j.Stalled))
		} else if needsRow(j.Problem) {
			t.row(j.Name + ": " + printable(j.Problem.Reason))
		}
		for _, l := range jobs[i].Loading {
			activity, details := loadingRow(&l)
			if l.HoldsTimers {
				activity += ":"
			}
			t.row(jobs[i].Name + " is " + activity + " " + details)
		}
		items := jobs[i].Attention.Items()
		for _, item := range items[:min(len(items), listedItems)] {
			t.row(jobs[i].Name + ": warning: " + printable(item.String()))
		}
		if more := len(items) - listedItems; more > 0 {
			t.row(fmt.Sprintf("%s: %s; see weir jobs %[1]s", jobs[i].Name, plural(more, "more warning")))
		}
	}
}

// listedItems is the number of warnings for each job in the list of jobs.
const listedItems = 5

func attentionRows(t *table, items []jobmanager.AttentionItem) {
	for _, item := range items {
		note := item.Code
		if !item.LastSeen.IsZero() {
			note += ", last at " + clock(item.LastSeen)
		}
		t.row("warning", fmt.Sprintf("%s [%s]", item.String(), note))
	}
}

// needsRow reports whether a problem is one that the job's other fields may not show.
func needsRow(p *jobmanager.JobProblem) bool {
	return p != nil && (p.Code == "service" || p.Code == "held-calls" || p.Code == "storage" || p.Code == "standby" || p.Code == "compaction")
}

// unmeasured reports whether a running job's statistics are incomplete, because the server does not
// wait for processes that are blocked on storage.
func unmeasured(j *jobmanager.JobView) bool {
	return j.State == jobmanager.Running && j.Tasks < j.Parallelism && j.Problem != nil && j.Problem.Code == "storage"
}

// measured returns a figure that the tasks report, or "-" if they have not.
func measured(j *jobmanager.JobView, figure string) string {
	if unmeasured(j) {
		return "-"
	}
	return figure
}

func jobCells(j *jobmanager.JobView) []any {
	state := string(j.State)
	if j.Stalled != "" {
		state += " (stalled)"
	}
	tasks := fmt.Sprint(j.Tasks)
	if unmeasured(j) {
		tasks = "?"
	}
	return []any{
		j.Name, state, j.Version, fmt.Sprintf("%s/%d", tasks, j.Parallelism), measured(j, count(int64(j.InRate))), measured(j, count(int64(j.OutRate))),
		lagOf(j), millis(j.EpochMillis), millis(j.P99Millis), count(j.DeadLetters), j.Restarts,
	}
}

// lagOf returns "-" if no task is measuring the lag. A sleeping job has none, or it would wake.
func lagOf(j *jobmanager.JobView) string {
	if j.Tasks == 0 && j.State != jobmanager.Sleeping {
		return "-"
	}
	return measured(j, count(j.Lag))
}

// jobDescription is what weir jobs JOB shows.
type jobDescription struct {
	scope  string // the namespace that suggested commands must add to Name
	heat   jobmanager.KeyHeat
	points string

	jobmanager.JobView
	Versions []jobmanager.VersionView `json:"versions"`
	Events   []jobmanager.Event       `json:"events"`
}

func describeJob(ctx context.Context, s *shell, api *apiclient.Client, name string) error {
	var d jobDescription
	if err := api.Get(ctx, &d.JobView, "v1", "jobs", name); err != nil {
		return err
	}
	if err := api.Get(ctx, &d.Versions, "v1", "jobs", name, "versions"); err != nil {
		return err
	}
	if err := api.Get(ctx, &d.Events, "v1", "jobs", name, "events"); err != nil {
		return err
	}
	if !qualified.Is(d.Name) {
		d.scope = api.Namespace
	}
	if s.output == "table" {
		d.heat = sampleHeat(ctx, api, name, &d.JobView)
		if d.Problem == nil || d.Problem.Code != "storage" {
			d.points = pointSummary(ctx, api, name)
		}
	}
	return s.show(d, func(t *table) { jobRows(t, &d) })
}

func jobRows(t *table, d *jobDescription) {
	t.row("job", d.Name)
	if d.Since.IsZero() {
		t.row("state", d.State)
	} else {
		t.row("state", fmt.Sprintf("%s since %s: %s", d.State, clock(d.Since), d.Cause))
	}
	if d.Waiting != "" {
		t.row("waiting for", d.Waiting)
	}
	if d.Stalled != "" && d.Stalled != d.Waiting {
		t.row("stalled", d.Stalled)
	}
	if p := d.Problem; needsRow(p) {
		if d.Stalled == "" {
			t.row("problem", p.Reason)
		}
		t.row("advice", p.Advice)
	}
	loadingRows(t, d.Loading)
	for _, c := range d.EarlierCode {
		t.row("earlier code", fmt.Sprintf("%s of %s on %s%s", plural(c.Runs, "run"), c.Workflow, shortDigest(c.Module), d.versionsWith(c.Module)))
	}
	for _, pair := range d.AcceptedFields {
		t.row("accepted", acceptedPairText(pair))
	}
	attentionRows(t, d.Attention.Items())
	for _, delay := range d.Delays {
		t.row("delayed by", delay)
	}
	if len(d.Held) > 0 {
		t.row("throttled by", fmt.Sprintf("the quota of namespace %s: %s", d.Namespace, strings.Join(d.Held, ", ")))
	}
	if d.Error != "" {
		t.row("last error", d.Error)
	}
	if d.State == jobmanager.Failed {
		t.row("see", see(restDocs))
	}
	if d.From != "" {
		t.row("from", "savepoint "+d.From)
	}
	if d.Edition > 1 {
		t.row("edition", d.Edition)
	}
	t.row("tasks", taskCount(&d.JobView))
	taskRows(t, d.TaskStates)
	standbyRows(t, d.Standby)
	for _, r := range d.Retained {
		t.row("retained", fmt.Sprintf("%s for ingress %s, by %s", size(r.Bytes), r.Ingress, r.Holder))
	}
	t.row("values", measured(&d.JobView, fmt.Sprintf("%s, %s (state values and stored idempotent responses)", count(d.Keys), size(d.StateBytes))))
	t.row("checkpoint", fmt.Sprintf("%s at %s", count(d.Checkpoint), clock(d.CommittedAt)))
	t.row("messages", fmt.Sprintf("%s in, %s out, lag %s, %s dead letters",
		measured(&d.JobView, count(d.In)), measured(&d.JobView, count(d.Out)), lagOf(&d.JobView), count(d.DeadLetters)))
	describeTotals(d.Totals, func(label, text string) { t.row(label, text) })
	if d.Dropped > 0 {
		t.row("dropped", count(d.Dropped)+" at-most-once records without an acknowledgement")
	}
	hotKeyRows(t, &d.heat)
	eventTimeRows(t, d.EventTime)
	for _, next := range d.Schedules {
		t.row("schedule", fmt.Sprintf("%s: next run at %s, for %s/%s", next.ID, clock(next.Next), next.Function, recordtext.FormatKey(next.Key)))
	}
	jobHistoryRows(t, d)
}

// versionsWith names the retained versions that have a module, for use after its digest.
func (d *jobDescription) versionsWith(digest string) string {
	var numbers []string
	for i := range d.Versions {
		if v := &d.Versions[i]; slices.ContainsFunc(v.Spec.Modules, func(m functions.Module) bool { return m.Digest == digest }) {
			numbers = append(numbers, strconv.Itoa(v.Version))
		}
	}
	switch len(numbers) {
	case 0:
		return " (of a version that is no longer retained)"
	case 1:
		return " (version " + numbers[0] + ")"
	}
	return " (versions " + strings.Join(numbers, ", ") + ")"
}

func jobHistoryRows(t *table, d *jobDescription) {
	if d.points != "" {
		t.row("history", d.points)
	}
	for i := range d.Versions {
		v := &d.Versions[i]
		t.row("version", fmt.Sprintf("%d  %s%s%s", v.Version, clock(v.CreatedAt), provenanceText(&v.Provenance), mark(v.Current)))
	}
	earlier := max(0, len(d.Events)-describedEvents)
	for _, e := range d.Events[earlier:] {
		t.row("event", strings.TrimSpace(fmt.Sprintf("%s  %s %s", clock(e.Time), e.Kind, e.Detail)))
	}
	if earlier > 0 {
		t.row("earlier", fmt.Sprintf("%s: weir events %s", plural(earlier, "event"), qualified.Join(d.Name, d.scope)))
	}
}

func taskCount(j *jobmanager.JobView) string {
	if unmeasured(j) {
		return fmt.Sprintf("%d, not reporting because of the storage problem", j.Parallelism)
	}
	return fmt.Sprintf("%d of %d", j.Tasks, j.Parallelism)
}

// describedEvents is how many events the description of a job shows: what it has been through since its last attempt or two.
const describedEvents = 10

// taskRows shows the states of tasks; neighbours that came to the same at once, in one TaskManager, share a line.
func taskRows(t *table, tasks []jobmanager.TaskView) {
	for from, to := 0, 0; from < len(tasks); from = to {
		first := tasks[from]
		for to = from; to < len(tasks); to++ {
			next := &tasks[to]
			if next.State != first.State || next.TaskManager != first.TaskManager || next.Cause != first.Cause || !next.Since.Equal(first.Since) {
				break
			}
		}
		name := fmt.Sprintf("task %d", from)
		if to > from+1 {
			name = fmt.Sprintf("tasks %d-%d", from, to-1)
		}
		where := ""
		if first.TaskManager != "" {
			where = " in " + first.TaskManager
		}
		state := fmt.Sprintf("%s%s since %s", first.State, where, clock(first.Since))
		if first.Cause != "" {
			state += ": " + first.Cause
		}
		t.row(name, state)
	}
}

func mark(current bool) string {
	if current {
		return "  current"
	}
	return ""
}

func provenanceText(p *jobmanager.Provenance) (text string) {
	if p.DeployedBy != "" {
		text += "  by " + printable(p.DeployedBy)
	}
	if p.Commit != "" {
		text += fmt.Sprintf("  commit %.12s", p.Commit)
	}
	if p.Dirty {
		text += " with uncommitted changes"
	}
	if p.RolledBackBy != "" {
		text += "  rolled back to by " + printable(p.RolledBackBy)
	}
	return text
}
