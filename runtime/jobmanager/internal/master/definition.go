package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/internal/shared/conditional"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// SettledRecord waits until no deployment is in progress, and returns the job's record. Its current
// version and its receipts can no longer be reverted.
func (h *Handle) SettledRecord(ctx context.Context) (*registry.Record, error) {
	for {
		r, err := ask(ctx, h, func(j *master) (*registry.Record, error) {
			if j.rollout.change != nil {
				return nil, nil
			}
			return new(*j.store.Record()), nil
		})
		if r != nil || err != nil {
			return r, err
		}
		time.Sleep(SettlePoll)
	}
}

// KeepResponse stores the response to a request.
func (h *Handle) KeepResponse(ctx context.Context, request *conditional.Request, response api.DeployedView) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if j.life.Done() {
			return status.UnknownJob(h.Name)
		}
		r := *j.store.Record()
		r.AddReceipt(request, response)
		return j.save(ctx, &r)
	})
}

// SetOwner changes the name and the stop of the job's owner, if the preconditions hold.
func (h *Handle) SetOwner(ctx context.Context, request *conditional.Request, stop string) error {
	if _, err := h.SettledRecord(ctx); err != nil { // a revert would undo the change
		return err
	}
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if j.life.Done() {
			return status.UnknownJob(h.Name)
		}
		r := *j.store.Record()
		if err := request.Check(r.ETag()); err != nil {
			return err
		}
		r.Owner.Name, r.Owner.Stop, r.Owner.Restored = request.Owner, stop, ""
		return j.save(ctx, &r)
	})
}
