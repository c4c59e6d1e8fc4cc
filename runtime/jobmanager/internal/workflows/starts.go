package workflows

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/internal/shared/messageplan"
	"github.com/weir-run/weir/runtime/jobmanager/internal/pending"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// pendingStarts counts the queued messages that would start the runs of a purge's keys.
func (s *Service) pendingStarts(ctx context.Context, purge *Repair) (int64, error) {
	h, err := s.find(purge.Job)
	if err != nil {
		return 0, err
	}
	state, err := s.snapshots.Open(ctx, h, "")
	if err != nil {
		return 0, err
	}
	defer state.Release()
	selection := messageplan.Selection{Function: purge.Workflow.String(), Key: purge.Key, Prefix: purge.Prefix, Starts: true}
	survey, err := pending.NewSurvey(selection, &state.Dictionary, state.Job)
	if err != nil {
		return 0, err
	}
	err = survey.ReadQueues(ctx, &state.Snapshot)
	return survey.View(state.Manifest.Number).Droppable, err
}

// countStarts adds the pending starts to the outcome of a purge. Without a run, a start explains
// why the key was not found.
func (s *Service) countStarts(ctx context.Context, purge *Repair, done *RepairedRuns, outcome error) (err error) {
	if outcome != nil && !status.Is(outcome, "workflow-not-found") {
		return outcome
	}
	done.PendingStarts, err = s.pendingStarts(ctx, purge)
	switch {
	case outcome != nil && done.PendingStarts > 0:
		return status.Error(status.NotFound, "workflow-not-found", "no such run", fmt.Sprintf(
			"%s has no run %.200q yet, but its start is pending\ndrop it with weir messages drop %s --function %[1]s --starts --key KEY", purge.Workflow, purge.Key, purge.Job))
	case outcome == nil && err != nil: // not wrapped, as in command
		return fmt.Errorf("the purge has ended, but the pending starts cannot be counted: %v", err)
	}
	return outcome
}
