package deploy

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// ownerKeeper is an optional extension of Controller.
type ownerKeeper interface {
	SetOwner(ctx context.Context, c *jobmanager.Conditions, stop string) (jobmanager.JobView, error)
}

type ownerInput struct {
	JobPath
	Body struct {
		Name string `json:"name" maxLength:"512" doc:"The new owner. An empty name releases the job."`
		Stop string `json:"stop,omitempty" enum:"requested,done" doc:"Whether the owner has stopped the job. This request only records it."`
	}
}

func registerOwner(api huma.API, keeper ownerKeeper) {
	op := verbOperation("", "Record which declarative client manages a job")
	op.OperationID, op.Method, op.Path = "set-owner", http.MethodPut, "/v1/jobs/{job}/owner"
	huma.Register(api, op, func(ctx context.Context, in *ownerInput) (*body[jobmanager.JobView], error) {
		if keeper == nil {
			return nil, unsupported("does not record owners")
		}
		c := callerOf(ctx)
		c.conditions.Owner, c.audit.Detail = in.Body.Name, auditDetail(in.Body)
		return bounded(ctx, func(ctx context.Context) (jobmanager.JobView, error) {
			return keeper.SetOwner(ctx, &c.conditions, in.Body.Stop)
		})
	})
}

// deploysAs adds the owner of a deployment to its conditions.
func (c *caller) deploysAs(owner, revision string, stops int) error {
	if owner+revision != "" && (owner == "" || c.conditions.Key == "") {
		return newProblem(http.StatusBadRequest, "bad-idempotency-key", "the owner cannot be recorded",
			"send both owner and an Idempotency-Key, or neither owner nor revision; nothing was changed")
	}
	c.conditions.Owner, c.conditions.Revision, c.conditions.Stops = owner, revision, stops
	return nil
}
