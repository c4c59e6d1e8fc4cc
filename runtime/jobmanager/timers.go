package jobmanager

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/abi"
)

// TimerEdit cancels or reschedules a delayed message.
type TimerEdit struct {
	ID     string // from a PendingItem
	Cancel bool
	Due    time.Time // a time in the past fires the timer now
	By     string    // the caller, for the job's events
}

// Timers lists the delayed messages and service calls of a key, as of the last checkpoint.
func (m Manager) Timers(ctx context.Context, job string, function functions.TypeName, key string) (PendingView, error) {
	a, err := m.address(job, function, key)
	if err != nil {
		return PendingView{}, err
	}
	c, err := m.snapshots.Open(ctx, a.job, "")
	if err != nil {
		return PendingView{}, err
	}
	defer c.Release()
	view, err := c.Pending(ctx, a.function, a.key)
	if view == nil {
		return PendingView{Checkpoint: c.Manifest.Number, Items: []PendingItem{}}, err
	}
	return *view, err
}

// EditTimer changes a delayed message of a key, with the same guarantees as Manager.EditState.
func (m Manager) EditTimer(ctx context.Context, job string, function functions.TypeName, key string, edit TimerEdit) error {
	a, err := m.address(job, function, key)
	if err != nil {
		return err
	}
	timer, ok := statequery.ParseTimerID(edit.ID)
	if !ok {
		return status.Error(status.NotFound, "unknown-timer", "no such timer", fmt.Sprintf("%.64q is not a timer ID; list the key's timers", edit.ID))
	}
	change := &wire.TimerEdit{Token: timer.Token, Number: timer.Number, Due: timer.Due}
	event := Event{Kind: eventlog.StateDeleted, Detail: fmt.Sprintf("timer %q of %s %q, requested by %s", timer.Token, function, key, edit.By)}
	if now := time.Now().UnixMilli(); !edit.Cancel {
		if event.Kind, change.NewDue = eventlog.StateSet, max(edit.Due.UnixMilli(), now); change.NewDue-now > abi.MaxDelay {
			return status.Error(status.Invalid, "state-value", "invalid due time", "a timer must be due within 10 years; nothing was changed")
		}
	}
	if err := a.job.RecordEdit(ctx, event); err != nil {
		return err
	}
	_, err = a.job.AskOwner(ctx, &wire.Query{Function: a.function, Key: []byte(a.key), Edits: []wire.Value{{Timer: change}}}, master.ReadTimeout)
	return err
}
