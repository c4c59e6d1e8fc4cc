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
func (j *master) beginCheckpoint(ctx context.Context, t coordinator.Trigger) {
	timeout := j.store.Version().Job.Checkpoints.AlignedTimeout
	paused := t.Request.Pause > 1 || t.Request.Quiesce
	if skipsAlignment(t.Request) || j.life.Finishing() || paused {
		timeout = 0
	}
	j.epochs.aligner.held = t
	j.align(ctx, j.epochs.aligner.Begin(time.Now(), t.ID, len(j.tasks.workers), timeout))
}

// stepAlignment passes the coordinator's events that concern an alignment on to it.
func (j *master) stepAlignment(ctx context.Context, event coordinator.Event) {
	a := &j.epochs.aligner
	switch e := event.(type) {
	case coordinator.Ticked:
		j.align(ctx, a.Tick(time.Now()))
	case coordinator.Cancelled:
		j.align(ctx, a.Interrupt(time.Now()))
	case coordinator.Asked:
		if skipsAlignment(e.Request) {
			j.align(ctx, a.Interrupt(time.Now()))
		}
	}
}

func (j *master) align(ctx context.Context, next alignment.Next) {
	c := j.epochs
	switch {
	case c.coordinator == nil: // the attempt is ending
		return
	case next.Trigger:
		c.trigger(ctx, c.aligner.held)
	case next.Round != 0:
		j.tasks.broadcast(&wire.Align{Attempt: j.store.Attempt(), Trigger: c.aligner.held.ID, Round: next.Round})
	}
	if !next.Wake.IsZero() {
		j.alarm.wakeBy(next.Wake)
	}
}
