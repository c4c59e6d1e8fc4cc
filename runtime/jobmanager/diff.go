package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// DiffState yields the values that differ between two checkpoints that are kept, by their numbers, or savepoints of the job, by their
// names, until yield returns false. Only states that functions declare are compared.
func (m *Manager) DiffState(ctx context.Context, name, from, to string, yield func(ValueDiff) bool) error {
	h := m.env.jobs.get(name)
	if h == nil {
		return unknownJob(name)
	}
	_, err := h.diff(ctx, from, to, yield)
	return err
}

func (h *jobHandle) diff(ctx context.Context, from, to string, yield func(ValueDiff) bool) (CheckpointDiff, error) {
	var cuts [2]*cut
	for i, at := range []string{from, to} {
		c, err := h.cut(ctx, at)
		if err != nil {
			return CheckpointDiff{}, err
		}
		defer c.release()
		cuts[i] = c
	}
	var types map[functions.StateKey]string
	if yield != nil {
		var err error
		if types, err = ask(ctx, h, func(j *master) (map[functions.StateKey]string, error) { return j.record.StateTypes(), nil }); err != nil {
			return CheckpointDiff{}, err
		}
	}
	return statequery.Diff(ctx, &cuts[0].Snapshot, &cuts[1].Snapshot, types, yield)
}
