package observe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/profiler"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Profile samples the call stacks of a running job's guests.
func (o *Observer) Profile(ctx context.Context, name string, d time.Duration) (p profiler.GuestProfile, err error) {
	h, err := o.jobs.Find(name)
	if err != nil {
		return p, err
	}
	info, err := h.Inspect(ctx)
	switch {
	case err != nil:
		return p, err
	case info.State == lifecycle.Sleeping:
		err = errors.New("it is sleeping because it has no input; send it some, and try again")
	case info.Phase != lifecycle.Active:
		err = fmt.Errorf("it is %s; try again when its tasks are running", info.State)
	default:
		p, err = profiler.Run(ctx, &info.Version.Job, d, func(ctx context.Context, q wire.Query) []*wire.Answer {
			return h.Query(ctx, func(wire.Attempt, string) wire.Query { return q })
		})
	}
	if err != nil && ctx.Err() == nil {
		err = status.Error(status.Conflict, "cannot-profile", "cannot profile the job", err.Error())
	}
	return p, err
}
