package statesql

import (
	"context"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/workflow"
)

// inputColumn is the only column of workflow_runs that needs the journals, which are most of the data.
const inputColumn = 13

// workflowTables returns the tables of runs and steps, if the job has ever had a workflow.
func workflowTables(s *source) []sqlquery.Table {
	if len(s.Workflows()) == 0 {
		return nil
	}
	runs := runTable(s, "workflow_runs", "Unfinished workflow runs, and finished ones until they expire.", addRun,
		func(rows *sqlquery.Rows) bool { return rows.Uses(inputColumn) },
		text("status", "pending, running, paused, completed, failed or cancelled"), integer("version", "of the workflow"),
		text("started", ""), text("updated", ""), text("ended", ""), text("waiting_for", "the open steps"),
		integer("steps", ""), integer("journal_bytes", ""), integer("generation", "times that the run continued as new"),
		integer("attempts", "consecutive failures"), text("error", "why it failed, is paused or is retrying"), text("input", ""), text("result", ""),
		integer("unread_signals", ""), integer("duplicate_starts", ""), integer("conflicting_starts", "duplicate starts with another input"),
		integer("resets", "times that the run was reset or restarted"),
		text("module", "digest of the run's code; NULL for a current module of edition 1 or 2"), integer("earlier_code", "1 if that module is not the current one"))
	steps := runTable(s, "workflow_steps", "The steps of workflow runs.", addSteps,
		func(*sqlquery.Rows) bool { return true },
		integer("step", "from 1"), text("kind", "call, child, request, read, sleep, condition, signal, handler, update, send or emit"), text("target", ""), text("target_key", "or the path of a request"),
		text("status", "waiting, completed, failed, cancelled, abandoned, refused or unknown"), text("started", ""), text("ended", ""), integer("millis", "from started to ended"),
		text("due", "of a sleep"), integer("code", "HTTP status of the result"), text("error", ""), text("result", ""),
		text("input", "the value sent, or its start; NULL for a request"), text("idempotency_key", "of a request"))
	return []sqlquery.Table{runs, steps}
}

// runTable returns a table whose first columns are workflow and key. add writes the rows of one run.
func runTable(s *source, name, description string, add func(*sqlquery.Rows, *statequery.Run) error,
	needsJournals func(*sqlquery.Rows) bool, columns ...sqlquery.Column) sqlquery.Table {
	t := sqlquery.Table{
		Name: name, Kind: "system", Description: description, Keyed: true,
		Columns: append([]sqlquery.Column{text("workflow", ""), text(sqlquery.KeyColumn, "")}, columns...),
	}
	t.Scan = func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
		if err := s.shortcut.usePinned(); err != nil {
			return err
		}
		return s.Runs(ctx, statequery.RunScan{Workflows: s.Workflows(), Key: key, Journals: needsJournals(rows), Now: s.now}, func(runs []statequery.Run) error {
			for i := range runs {
				if err := add(rows, &runs[i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return t
}

func addRun(rows *sqlquery.Rows, r *statequery.Run) (err error) {
	var input []byte
	if rows.Uses(inputColumn) {
		if input, err = r.Input(); err != nil {
			return err
		}
	}
	var ended int64
	if r.Status.Finished() {
		ended = r.Updated
	}
	var waiting []string
	for _, step := range r.Waiting() {
		waiting = append(waiting, strings.TrimSpace(step.Kind+" "+step.Name))
	}
	rows.Optional(r.Workflow.String())
	rows.Text(r.Key)
	rows.Optional(r.Status.String())
	addIntIf(rows, r.Version != 0, int64(r.Version))
	addTimes(rows, r.Started, r.Updated, ended)
	rows.Optional(strings.Join(waiting, ", "))
	for _, n := range []int64{int64(r.Steps), r.Bytes, int64(r.Generation), int64(r.Attempts)} {
		rows.Int(n)
	}
	rows.Optional(stacktrace.Strip(r.Failure()))
	rows.Optional(string(input))
	rows.Optional(string(r.Result.Value))
	rows.Int(int64(r.UnreadSignals()))
	rows.Int(int64(r.Duplicates))
	rows.Int(int64(r.Conflicts))
	rows.Int(int64(r.Resets))
	module, earlier := r.Digest()
	rows.Optional(module)
	if earlier {
		rows.Int(1)
	} else {
		rows.Int(0)
	}
	return rows.End()
}

func addSteps(rows *sqlquery.Rows, r *statequery.Run) error {
	journal, err := r.History()
	if err != nil {
		return err
	}
	for _, step := range workflow.Steps(&r.Run, journal) {
		rows.Optional(r.Workflow.String())
		rows.Text(r.Key)
		rows.Int(int64(step.Number))
		for _, field := range []string{step.Kind, step.Name, step.Key, step.Status} {
			rows.Optional(field)
		}
		addTimes(rows, step.Started, step.Finished)
		addIntIf(rows, step.Finished != 0, step.Finished-step.Started)
		addTimes(rows, step.Due)
		addIntIf(rows, step.Code != 0, int64(step.Code))
		rows.Optional(step.Error)
		rows.Optional(string(step.Result))
		if step.Kind == "request" { // its body may hold credentials, which a viewer must not see
			step.Input = nil
		}
		rows.Optional(string(step.Input))
		rows.Optional(step.IdempotencyKey)
		if err := rows.End(); err != nil {
			return err
		}
	}
	return nil
}

func addIntIf(rows *sqlquery.Rows, known bool, n int64) {
	if known {
		rows.Int(n)
	} else {
		rows.Null()
	}
}

// addTimes adds Unix milliseconds as times, and 0 as NULL.
func addTimes(rows *sqlquery.Rows, times ...int64) {
	for _, ms := range times {
		if ms == 0 {
			rows.Null()
		} else {
			rows.Time(time.UnixMilli(ms))
		}
	}
}
