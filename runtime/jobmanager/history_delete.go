package jobmanager

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erase"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// HistoryDeletion selects the history that DeleteHistory deletes.
type HistoryDeletion struct {
	Function functions.TypeName // zero for all functions, including removed ones
	DryRun   bool
	By       string // the caller, for the job's events
}

// DeletedHistory is the plan or the result of DeleteHistory.
type DeletedHistory struct {
	Functions  map[string]erase.HistorySize `json:"functions" doc:"The selected history, by function."`
	Checkpoint uint64                       `json:"checkpoint,omitempty" doc:"Checkpoint that committed the deletion. Absent if nothing was changed."`
}

// DeleteHistory deletes the history of a job's keys. It needs no room in a quota, and so keeps no
// restore point.
func (m *Manager) DeleteHistory(ctx context.Context, job string, d HistoryDeletion) (deleted DeletedHistory, _ error) {
	h, info, err := m.jobs.Inspect(ctx, job)
	if err != nil {
		return deleted, err
	}
	of, known := "all functions", info.Record.Dictionary().Functions
	if d.Function != (functions.TypeName{}) {
		of = d.Function.String()
		if d.Function.Name == functions.Wildcard || !slices.Contains(known, d.Function) && !slices.Contains(known, d.Function.AnyName()) {
			return deleted, status.Error(status.NotFound, "unknown-function", "no such function",
				fmt.Sprintf("job %s has never had a function %s; it has had %v; nothing was deleted", job, of, known))
		}
	}
	deleted.Functions, err = m.planHistoryDeletion(ctx, h, d.Function)
	records := len(info.Version.Job.History.Functions) > 0 // so it may have entries since the checkpoint
	if err != nil || d.DryRun || len(deleted.Functions) == 0 && !records {
		return deleted, err
	}
	var sizes map[string]erase.HistorySize
	committed, err := h.Rewrite(ctx, master.Rewrite{
		Detail: fmt.Sprintf("history of %s deleted, requested by %s", of, d.By),
		Apply: func(ctx context.Context, e *rewrite.Edit) (err error) {
			sizes, err = erase.History(ctx, e, d.Function)
			return err
		},
	})
	if err != nil {
		return DeletedHistory{}, err
	}
	return DeletedHistory{sizes, committed}, nil
}

func (m *Manager) planHistoryDeletion(ctx context.Context, h *master.Handle, of functions.TypeName) (map[string]erase.HistorySize, error) {
	latest, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return nil, err
	}
	defer latest.Release()
	return erase.PlanHistory(h.Charged(ctx), m.config.Storage, *latest.Manifest, &latest.Dictionary, of)
}
