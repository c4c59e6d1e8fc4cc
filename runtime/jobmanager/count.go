package jobmanager

import (
	"context"
)

// CountState counts keys and values of every function. It reads all of a checkpoint; at says which, as in StateRead.
func (m *Manager) CountState(ctx context.Context, name, at string) (StateCounts, error) {
	h := m.env.jobs.get(name)
	if h == nil {
		return StateCounts{}, unknownJob(name)
	}
	c, err := h.cut(ctx, at)
	if err != nil {
		return StateCounts{}, err
	}
	defer c.release()
	return c.Count(ctx)
}
