package jobmanager

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/keyedit"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/preflight"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

type (
	// KeyChanges is the plan or the result of ImportState or RestoreKeys.
	KeyChanges = keyedit.KeyChanges
	// FileOptions says how ImportState reads the fields of a file.
	FileOptions = keyedit.FileOptions
)

// KeyEdit names the function whose keys are replaced.
type KeyEdit struct {
	Job      string
	Function functions.TypeName
	DryRun   bool
	By       string // the caller, for the job's events
	// AllowUnreadable stores values that the running version cannot decode, or would partly erase.
	AllowUnreadable bool
}

// KeySource selects what RestoreKeys restores.
type KeySource struct {
	At     string // as in StateRead
	Keys   []string
	States []string // empty for all
}

// ImportState replaces the state of the keys in a file of JSON Lines or CSV. It reads and checks
// the whole file while the job runs, and then commits all of it with one checkpoint.
func (m *Manager) ImportState(ctx context.Context, edit KeyEdit, file io.Reader, options FileOptions) (KeyChanges, error) {
	return m.replaceKeys(ctx, edit, "imported", func(ctx context.Context, _ *master.Handle, stage *keyedit.Stage) error {
		return stage.Import(ctx, file, options)
	})
}

// RestoreKeys returns the values, maps and lists of keys to an earlier checkpoint. Everything else,
// including timers and input positions, stays as it is.
func (m *Manager) RestoreKeys(ctx context.Context, edit KeyEdit, source KeySource) (KeyChanges, error) {
	return m.replaceKeys(ctx, edit, "restored from "+source.At, func(ctx context.Context, h *master.Handle, stage *keyedit.Stage) error {
		from, err := m.snapshots.Open(ctx, h, source.At)
		if err != nil {
			return err
		}
		defer from.Release()
		ledger, err := m.snapshots.Erasures(ctx, h)
		if err != nil {
			return err
		}
		return stage.Restore(ctx, &from.Snapshot, source.Keys, source.States, ledger)
	})
}

func (m *Manager) replaceKeys(ctx context.Context, edit KeyEdit, verb string, fill func(context.Context, *master.Handle, *keyedit.Stage) error) (none KeyChanges, _ error) {
	h, err := m.findState(edit.Job, edit.Function)
	if err != nil {
		return none, err
	}
	if _, err := h.Function(edit.Function); err != nil {
		return none, err
	}
	select {
	case h.Stages <- struct{}{}:
		defer func() { <-h.Stages }()
	case <-ctx.Done():
		return none, ctx.Err()
	}
	info, err := h.Inspect(ctx)
	if err != nil {
		return none, err
	}
	files, release, err := h.Workspace(ctx)
	if err != nil {
		return none, err
	}
	defer release()
	stage, err := keyedit.NewStage(files, &info.Version.Job, info.Record.Dictionary(), edit.Function)
	if err != nil {
		return none, err
	}
	defer stage.Close(ctx)
	quota, _ := m.quotas.View(info.Version.Job.Namespace)
	stage.Room = func(bytes int64) error { return checkStateQuota(&quota, bytes) }
	stage.Values = preflight.NewValues(m.config.Sandbox, &info.Version.Job, edit.Function, edit.AllowUnreadable)
	defer stage.Values.Close()
	ctx = h.Charged(ctx)
	if err := fill(ctx, h, stage); err != nil {
		return none, err
	}
	warnings, notes, err := stage.Values.Result(ctx)
	if err != nil {
		return none, err
	}
	plan, err := m.planKeys(ctx, h, stage)
	plan.Warnings, plan.Notes = warnings, append(plan.Notes, notes...)
	if err != nil || edit.DryRun || plan.Keys == 0 {
		return plan, err
	}
	if _, on := info.Version.Job.HistoryOf(edit.Function); on {
		stage.MarkersFit = m.historyFits(ctx, h, max(plan.Bytes, 0)+stage.MarkerBytes())
	}
	if err := stage.Prepare(ctx); err != nil {
		return none, err
	}
	detail := fmt.Sprintf("state of %s %s (keys: %d), requested by %s", edit.Function, verb, plan.Keys, edit.By)
	plan.Checkpoint, plan.Undo, err = h.RewriteUndoably(ctx, plan.Source, master.Rewrite{Detail: detail, Apply: stage.Apply})
	return plan, err
}

// planKeys compares a stage with the last checkpoint, and checks the growth against the quota.
func (m *Manager) planKeys(ctx context.Context, h *master.Handle, stage *keyedit.Stage) (KeyChanges, error) {
	latest, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return KeyChanges{}, err
	}
	defer latest.Release()
	plan, err := stage.Compare(ctx, latest.Manifest, &latest.Dictionary)
	if err == nil && plan.Bytes > 0 {
		err = m.quotas.CheckGrowth(h.Name, h.Spec().Namespace, plan.Bytes)
	}
	quota, _ := m.quotas.View(h.Spec().Namespace)
	if err != nil || quota.Limits.State == 0 || plan.Bytes <= 0 {
		return plan, err
	}
	quota, err = m.Quota(ctx, quota.Namespace)
	return plan, cmp.Or(err, checkStateQuota(&quota, quota.Used.State+plan.Bytes))
}

// historyFits reports whether a job may add to its history if it grows by so many bytes in total.
func (m *Manager) historyFits(ctx context.Context, h *master.Handle, bytes int64) bool {
	quota, err := m.Quota(ctx, h.Spec().Namespace)
	return err == nil && m.quotas.CheckGrowth(h.Name, quota.Namespace, bytes+wire.HistoryReserve(quota.Limits.Storage)) == nil &&
		checkStateQuota(&quota, quota.Used.State+bytes+wire.HistoryReserve(quota.Limits.State)) == nil
}

func checkStateQuota(q *QuotaView, bytes int64) error {
	if q.Limits.State == 0 || bytes <= q.Limits.State {
		return nil
	}
	return status.Error(status.Exhausted, "quota-exceeded", "namespace quota exceeded", fmt.Sprintf(
		"namespace %s may use %d bytes of state, and would use at least %d; nothing was changed\nraise the quota: see weir quota %[1]s", q.Namespace, q.Limits.State, bytes))
}
