package master

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// Wake asks the master to run the job. Any goroutine may call it.
func (h *Handle) Wake(why string) {
	h.post(func(ctx context.Context, j *master) error { return j.sleeper.wake(ctx, why) })
}

// watch wakes a sleeping job when it has input or a timer is due, unless ctx ends first.
func (h *Handle) watch(ctx context.Context, job *functions.Job, sleep *registry.Sleep) {
	for i := range job.Ingresses {
		in, await := &job.Ingresses[i], h.env.AwaitInput
		if in.Bounded != nil || await == nil { // a bounded ingress ended before the job slept
			continue
		}
		h.env.Background.Go(func() error {
			switch err := await(router.WithWatchReport(ctx, h.reportOutage(ctx, in.ID)), job, in, sleep.PositionsOf(in.ID)); {
			case ctx.Err() != nil:
			case err != nil: // not an outage, so the tasks must report it
				h.Wake(fmt.Sprintf("cannot watch ingress %s: %v", in.ID, err))
			default:
				h.post(func(ctx context.Context, j *master) error {
					j.sleeper.forInput = true
					return j.sleeper.wake(ctx, "ingress "+in.ID+" has new records")
				})
			}
			return nil
		})
	}
	if sleep.Due == 0 {
		return
	}
	for at := time.UnixMilli(sleep.Due).Add(-wakeLead); time.Now().Before(at); {
		if !backoff.Sleep(ctx, min(time.Until(at), clockCheck)) {
			return
		}
	}
	h.Wake("a timer or schedule is due")
}

// reportOutage returns the function with which the watch of an ingress reports an outage or its end.
// The job stays asleep, because its tasks could not read either.
func (h *Handle) reportOutage(watching context.Context, ingress string) func(error) {
	return func(cause error) {
		h.post(func(_ context.Context, j *master) error {
			path := destinationPath{cluster: ingress}
			if watching.Err() != nil {
				return nil
			}
			if cause == nil {
				delete(j.status.unwatched, path)
				return nil
			}
			why := fmt.Sprintf("ingress %s, which is unreachable: %v", ingress, cause)
			if j.status.unwatched[path] == "" {
				j.events.note(eventlog.Waiting, why)
			}
			j.status.unwatched[path] = why
			return nil
		})
	}
}
