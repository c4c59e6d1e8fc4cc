package jobmanager

import (
	"context"
	"errors"

	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

// Conditions holds the preconditions and the idempotency key of a request that changes a job.
type Conditions = conditional.Request

// AwaitETag returns a job's entity tag after any deployment in progress, or "" if there is no such
// job. earlier is always nil; see AwaitReceipt.
func (m Manager) AwaitETag(ctx context.Context, job string) (etag string, earlier *DeployedView, _ error) {
	return m.AwaitReceipt(ctx, &Conditions{Job: job})
}

// AwaitReceipt is AwaitETag, and also returns the response that is stored under c.Key, if any.
func (m Manager) AwaitReceipt(ctx context.Context, c *Conditions) (etag string, earlier *DeployedView, _ error) {
	if err := errors.Join(m.jobs.CheckReady(), m.leader.Check(ctx)); err != nil {
		return "", nil, err
	}
	h := m.jobs.Get(c.Job)
	if h == nil {
		return "", nil, nil
	}
	r, err := h.SettledRecord(ctx)
	if h.Gone(err) {
		return "", nil, nil
	}
	if err == nil {
		earlier, err = r.Response(c)
	}
	return r.ETag(), earlier, err
}

// KeepReceipt stores the response to a request under c.Key.
func (m Manager) KeepReceipt(ctx context.Context, c *Conditions, response DeployedView) error {
	h, err := m.jobs.Find(c.Job)
	if err != nil {
		return err
	}
	return h.KeepResponse(ctx, c, response)
}

// KeepResponse stores nothing, because it has no idempotency key. Use KeepReceipt.
func (m Manager) KeepResponse(ctx context.Context, job string, response DeployedView) error {
	return m.KeepReceipt(ctx, &Conditions{Job: job}, response)
}

// DeleteIf is Delete for the job c.Job, if the preconditions hold.
func (m Manager) DeleteIf(ctx context.Context, c *Conditions) error {
	h, err := m.jobs.Find(c.Job)
	if err != nil {
		return err
	}
	if err := m.backups.Deleting(ctx, h); err != nil {
		return err
	}
	return h.Delete(ctx, c)
}

// SetOwner makes c.Owner the owner of the job c.Job, and sets Owner.Stop. The job is not affected.
func (m Manager) SetOwner(ctx context.Context, c *Conditions, stop string) (JobView, error) {
	return m.verb(ctx, c.Job, func(h *master.Handle) error { return h.SetOwner(ctx, c, stop) })
}
