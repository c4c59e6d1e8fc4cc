package jobmanager

import (
	"context"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

// deliver queues a control message. The master drops it unless it is about the current attempt.
func (h *jobHandle) deliver(from string, message wire.Message) {
	h.post(func(ctx context.Context, j *master) error {
		if attempt := tasklink.AttemptOf(message); attempt != j.store.attempt {
			tasklink.Dismiss(j.env.endpoint, from, message)
			j.env.instruments.CountStale()
			j.log.Debug("stale message dropped", "from", from, "attempt", attempt.Attempt)
			return nil
		}
		return j.receive(ctx, from, message)
	})
}

// taskManagerLost fails the attempt if it has tasks in that TaskManager.
func (h *jobHandle) taskManagerLost(name string) {
	h.post(func(ctx context.Context, j *master) error { return j.lost(ctx, name) })
}

// vacate moves the job's tasks off a TaskManager, or calls unused if it has none there.
func (h *jobHandle) vacate(taskManager string, unused func()) {
	h.post(func(ctx context.Context, j *master) error {
		if j.tasks.uses(taskManager) {
			return j.advance(ctx, j.rollout.vacate(taskManager))
		}
		j.rollout.warmWithout(taskManager)
		unused()
		return nil
	})
}

// resourcesLost reports that the connection to the ResourceManager has ended.
func (h *jobHandle) resourcesLost() {
	h.post(func(_ context.Context, j *master) error { j.resourcesLost(); return nil })
}

// resourcesConnected repeats the job's slots, or its request, to a remote ResourceManager.
func (h *jobHandle) resourcesConnected() {
	h.post(func(_ context.Context, j *master) error {
		switch {
		case j.life.Phase() == lifecycle.Requesting:
			j.requestSlots()
		case j.tasks.slotsOf != wire.Attempt{}:
			j.tasks.holdSlots()
		}
		return nil
	})
}
