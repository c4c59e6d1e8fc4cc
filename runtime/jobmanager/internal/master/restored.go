package master

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// ChangeRestored changes the record of a job that awaits the confirmation of its restore. Nothing else
// can start or deploy such a job.
func (h *Handle) ChangeRestored(ctx context.Context, change func(*registry.Record)) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		r, from := *j.store.Record(), j.store.Record().Unconfirmed
		if from == nil {
			return NotRestored(h.Name)
		}
		change(&r)
		if err := j.save(ctx, &r); err != nil {
			return err
		}
		if r.Unconfirmed == nil {
			j.events.note(eventlog.Confirmed, fmt.Sprintf("restored from backup %s, and the original is gone", from.Backup))
		}
		return nil
	})
}

// Unconfirmed reports whether the job awaits the confirmation of its restore.
func (h *Handle) Unconfirmed() bool { return h.record.Load().Unconfirmed != nil }

// AwaitsFirstRun reports whether the job's restore is confirmed, and it has not run since.
func (h *Handle) AwaitsFirstRun() bool {
	r := h.record.Load()
	return r.Resumption != nil && r.Unconfirmed == nil
}

// Unconfirmed returns the error for an operation that could make a restored job touch the outside.
func Unconfirmed(name string) error {
	return status.Error(status.Conflict, "restore-unconfirmed", "the restored job cannot start yet", fmt.Sprintf(
		"job %s was restored from a backup, and its original may still be running; nothing was changed\n"+
			"if the original can never run again, run weir resume %[1]s --original-gone", name))
}

// NotRestored returns the error for a confirmation that a job does not need.
func NotRestored(job string) error {
	return status.Error(status.Conflict, "restore-unconfirmed", "the job awaits no confirmation",
		fmt.Sprintf("job %s was not restored from a backup, or is confirmed already; weir resume %[1]s starts it", job))
}
