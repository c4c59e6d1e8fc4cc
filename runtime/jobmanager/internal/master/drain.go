package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
)

// drainTimeout limits the wait for requests before a final checkpoint. New requests are held
// meanwhile, and the restart needs the rest of their hold time.
const drainTimeout = 5 * time.Second

// drainRecheck is the interval at which a drain looks for calls on their way to or from a TaskManager.
const drainRecheck = 5 * time.Millisecond

// callDrain delays the final checkpoint until the requests that cannot be sent again have their
// responses. Ordinary checkpoints continue, because replies and service calls wait for them.
type callDrain struct {
	waiting  map[string]bool // TaskManagers; nil unless a drain is in progress
	deadline time.Time
}

// drainCalls leads to the final checkpoint.
func (j *master) drainCalls(ctx context.Context) error {
	d := &j.epochs.drain
	if route := j.handle.Tasks.Route(); route != nil {
		route.Draining.Store(true)
	}
	if d.deadline.IsZero() { // a stop may follow a restart
		d.deadline = time.Now().Add(drainTimeout)
	}
	d.waiting = map[string]bool{}
	for worker := range j.tasks.workers {
		if j.env.Endpoint.Supports(worker, wire.FeatureDrainCalls) {
			d.waiting[worker] = true
			j.env.Endpoint.Send(worker, &wire.DrainCalls{Attempt: j.store.Attempt()})
		}
	}
	j.epochs.align(ctx, j.epochs.aligner.Interrupt(time.Now()))
	return j.advanceDrain(ctx)
}

func (j *master) advanceDrain(ctx context.Context) error {
	d := &j.epochs.drain
	if d.waiting == nil || !j.life.Finishing() {
		return nil
	}
	if len(d.waiting) > 0 && time.Now().Before(d.deadline) {
		j.alarm.wakeBy(d.deadline)
		return nil
	}
	if route := j.handle.Tasks.Route(); route != nil && route.Pending.Load() > 0 && time.Now().Before(d.deadline) {
		j.alarm.wakeBy(time.Now().Add(drainRecheck))
		return nil
	}
	d.waiting = nil
	return j.step(ctx, coordinator.Asked{Request: j.epochs.finalRequest()})
}
