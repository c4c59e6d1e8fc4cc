package master

import (
	"cmp"
	"context"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// StopForMove starts to pause a job that moves to another Kafka cluster. If the old one is gone, a pause
// would wait for it forever, so the job fails instead, and its last checkpoint keeps the pending output.
func (h *Handle) StopForMove(ctx context.Context, oldClusterGone bool) error {
	return h.change(ctx, func(ctx context.Context, j *master) error {
		if err := cmp.Or(j.gate.refusal(lifecycle.OpDeploy), j.env.checkUpgraded(wire.FeatureMove)); err != nil {
			return err
		}
		switch {
		case !oldClusterGone, j.life.State() == lifecycle.Sleeping:
			return j.end(ctx, lifecycle.WantSuspended, false)
		case lifecycle.Stopped(j.life.State()):
			return nil
		}
		j.status.fatal = "stopped for a move to another Kafka cluster"
		j.status.lastError = j.status.fatal
		return j.fire(ctx, lifecycle.FatalError)
	})
}
