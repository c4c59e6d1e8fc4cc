package jobmanager

import (
	"context"
	"errors"

	"github.com/weir-run/weir/internal/shared/conditional"
)

// AwaitETag returns a job's entity tag after any deployment in progress, or "" if there is no such
// job. If the control API's request in ctx repeats an earlier one, it also returns the response.
func (m Manager) AwaitETag(ctx context.Context, job string) (etag string, earlier *DeployedView, _ error) {
	if err := errors.Join(m.jobs.CheckReady(), m.leader.Check(ctx)); err != nil {
		return "", nil, err
	}
	h := m.jobs.Get(job)
	if h == nil {
		return "", nil, nil
	}
	r, err := h.SettledRecord(ctx)
	if h.Gone(err) {
		return "", nil, nil
	}
	if err == nil {
		earlier, err = r.Response(conditional.From(ctx, job))
	}
	return r.ETag(), earlier, err
}

// KeepResponse stores the response to the control API's request in ctx, under its idempotency key.
func (m Manager) KeepResponse(ctx context.Context, job string, response DeployedView) error {
	h, err := m.jobs.Find(job)
	if err != nil {
		return err
	}
	return h.KeepResponse(ctx, response)
}
