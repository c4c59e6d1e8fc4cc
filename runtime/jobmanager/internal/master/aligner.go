package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/alignment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
)

// aligner holds the coordinator's trigger back while the tasks align.
type aligner struct {
	alignment.Machine
	held coordinator.Trigger
}

// skipsAlignment reports whether an epoch ends the attempt or changes its version. Those must not
// wait for a backlog: a shutdown has a deadline, and the new version may be what clears the backlog.
func skipsAlignment(r coordinator.Request) bool { return r.Final || r.Version != 0 }

// beginCheckpoint sends a trigger, after the alignment that the job asks for.
func (c *checkpointer) beginCheckpoint(ctx context.Context, t coordinator.Trigger) {
	timeout := c.store.Version().Job.Checkpoints.AlignedTimeout
	paused := t.Request.Pause > 1 || t.Request.Quiesce
	if skipsAlignment(t.Request) || c.life.Finishing() || paused {
		timeout = 0
	}
	c.aligner.held = t
	c.align(ctx, c.aligner.Begin(time.Now(), t.ID, len(c.tasks.workers), timeout))
}

// stepAlignment passes the coordinator's events that concern an alignment on to it.
func (c *checkpointer) stepAlignment(ctx context.Context, event coordinator.Event) {
	a := &c.aligner
	switch e := event.(type) {
	case coordinator.Ticked:
		c.align(ctx, a.Tick(time.Now()))
	case coordinator.Cancelled:
		c.align(ctx, a.Interrupt(time.Now()))
	case coordinator.Asked:
		if skipsAlignment(e.Request) {
			c.align(ctx, a.Interrupt(time.Now()))
		}
	}
}

func (c *checkpointer) align(ctx context.Context, next alignment.Next) {
	switch {
	case c.coordinator == nil: // the attempt is ending
		return
	case next.Trigger:
		c.trigger(ctx, c.aligner.held)
	case next.Round != 0:
		c.tasks.broadcast(&wire.Align{Attempt: c.store.Attempt(), Trigger: c.aligner.held.ID, Round: next.Round})
	}
	if !next.Wake.IsZero() {
		c.alarm.wakeBy(next.Wake)
	}
}
