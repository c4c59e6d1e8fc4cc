package jobmanager

import (
	"context"
	"time"
)

// drainLimit bounds how long a process that is told to end waits for final checkpoints and their publication: less than
// the 30 s after which orchestrators kill.
const drainLimit = 25 * time.Second

// drainNotice is when a process that is told to end says what its jobs wait for: a drain takes part of a second when nothing
// is amiss, and whoever sits before it for longer wants to know.
const drainNotice = 2 * time.Second

// Drain brings every job to rest behind a final epoch, without changing what its user wants of it: the next start goes on
// from there. It waits until all output is published, or for drainLimit.
func (m *Manager) Drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drainLimit)
	defer cancel()
	m.jobs.RefuseNewWork()
	left := m.jobs.All()
	for _, h := range left {
		h.Drain()
	}
	notice := time.NewTimer(drainNotice)
	defer notice.Stop()
	for len(left) > 0 {
		select {
		case <-left[0].Done(): // stopped, or deleted meanwhile
			left = left[1:]
		case <-notice.C:
			for _, h := range left {
				h.LogHoldup(drainLimit)
			}
		case <-ctx.Done():
			m.config.Log.Warn("timed out waiting for final checkpoints; those jobs will resume from their last checkpoint without data loss", "limit", drainLimit)
			return nil
		}
	}
	m.jobs.FlushHistories(ctx)
	return nil
}
