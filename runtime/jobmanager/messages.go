package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/shared/messageplan"
	"github.com/weir-run/weir/runtime/jobmanager/internal/erase"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/pending"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// dropCommitWait limits the wait for a checkpoint that confirms that there is nothing to drop.
const dropCommitWait = time.Minute

// Messages counts the selected pending messages in a job's last checkpoint, and lists up to limit of
// them. The job need not be running.
func (m *Manager) Messages(ctx context.Context, job string, selection messageplan.Selection, limit int) (messageplan.PendingMessages, error) {
	h, _, err := m.jobs.Inspect(ctx, job)
	if err != nil {
		return messageplan.PendingMessages{}, err
	}
	return m.surveyMessages(ctx, h, selection, limit, false)
}

func (m *Manager) surveyMessages(ctx context.Context, h *master.Handle, selection messageplan.Selection, limit int, dropping bool) (none messageplan.PendingMessages, _ error) {
	state, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return none, err
	}
	defer state.Release()
	survey, err := pending.NewSurvey(selection, &state.Dictionary, state.Job)
	if err != nil {
		return none, err
	}
	survey.Limit, survey.Dropping = limit, dropping
	if err := survey.ReadQueues(ctx, &state.Snapshot); err != nil {
		return none, err
	}
	err = survey.ReadState(ctx, &state.Snapshot)
	view := survey.View(state.Manifest.Number)
	view.Age = statequery.AgeMillis(state.Manifest.Time)
	return view, err
}

// surveyAnew returns the plan of a drop from a checkpoint that is taken now.
func (m *Manager) surveyAnew(ctx context.Context, h *master.Handle, selection messageplan.Selection) (none messageplan.PendingMessages, _ error) {
	waiting, cancel := context.WithTimeout(ctx, dropCommitWait)
	defer cancel()
	err := h.CommitNow(waiting)
	if err != nil && errors.Is(waiting.Err(), context.DeadlineExceeded) {
		err = status.Error(status.TimedOut, "no-commit", "timed out waiting for a commit", fmt.Sprintf(
			"job %s has taken no checkpoint since the request, so its pending messages are unknown, and nothing was dropped; see weir jobs %[1]s, and try again", h.Name))
	}
	if err != nil {
		return none, err
	}
	return m.surveyMessages(ctx, h, selection, 0, true)
}

// DropMessages removes the selected invocations that have not started. It needs no room in a quota,
// and so keeps no restore point. See docs/reference/pending-messages.md.
func (m *Manager) DropMessages(ctx context.Context, job string, drop messageplan.Drop) (none messageplan.PendingMessages, _ error) {
	if drop.Selection == (messageplan.Selection{}) && !drop.All {
		return none, pending.Invalid("select messages by function, handler, key, prefix, starts or delayed, or pass all")
	}
	h, _, err := m.jobs.Inspect(ctx, job)
	if err != nil {
		return none, err
	}
	view, err := m.surveyMessages(ctx, h, drop.Selection, 0, true)
	if err == nil && !drop.DryRun && view.Droppable == 0 { // otherwise Rewrite takes a checkpoint
		view, err = m.surveyAnew(ctx, h, drop.Selection)
	}
	if err != nil || drop.DryRun || view.Droppable == 0 {
		return view, err
	}
	// The job is paused for the search, so it reads the state only if that can have such messages.
	inState := slices.ContainsFunc(view.Targets, func(t messageplan.PendingTarget) bool { return !t.Kept && t.Status != messageplan.Queued })
	var survey *pending.Survey
	apply := func(ctx context.Context, e *rewrite.Edit) (err error) {
		if survey, err = pending.NewSurvey(drop.Selection, e.Dictionary, e.Job); err != nil {
			return err
		}
		survey.Dropping = true
		return erase.Drop(ctx, e, survey.Add, inState || pending.HasOrdered(e.Job))
	}
	detail := fmt.Sprintf("pending messages dropped (%s), %d in the plan, requested by %s", drop.Selection, view.Droppable, drop.By)
	committed, err := h.Rewrite(ctx, master.Rewrite{Detail: detail, Apply: apply})
	if err != nil {
		return none, err
	}
	view = survey.View(committed)
	view.Dropped = true
	return view, nil
}
