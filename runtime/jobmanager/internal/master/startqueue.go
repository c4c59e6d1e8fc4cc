package master

import (
	"context"
	"sync"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

const (
	// MaxStarts is how many stored jobs a new JobManager starts at a time, unless they are needed.
	MaxStarts = 32
	// startTurn is how long one of them counts at most, so that jobs in an outage do not block the rest.
	startTurn = 250 * time.Millisecond
)

// startTicket is a stored job's place in Factory.Starts. The queue lets a job that is called start
// before the hundreds that are not. Any request to the master ends its wait.
type startTicket struct {
	release func() // nil unless the job counts as starting
}

// awaitStart returns when the job may read its log and start, or ctx ends.
func (j *master) awaitStart(ctx context.Context) {
	if !j.handle.queued.Load() {
		return
	}
	defer j.handle.queued.Store(false)
	select {
	case j.env.Starts <- struct{}{}:
		j.ticket.release = sync.OnceFunc(func() { <-j.env.Starts })
		time.AfterFunc(startTurn, j.ticket.release)
	case <-j.inbox.Ready():
		select {
		case j.handle.ready <- struct{}{}: // for the master's loop
		default:
		}
	case <-ctx.Done():
	}
}

// endTurn lets the next job start after this one has.
func (t *startTicket) endTurn(state lifecycle.JobState) {
	if t.release != nil && state != lifecycle.Created {
		t.release()
		t.release = nil
	}
}

// Queued reports whether a stored job is still waiting for its turn to start.
func (h *Handle) Queued() bool { return h.queued.Load() }

// Expedite starts a stored job now if it is still waiting for its turn.
func (h *Handle) Expedite() {
	if h.queued.Load() {
		h.post(func(context.Context, *master) error { return nil })
	}
}
