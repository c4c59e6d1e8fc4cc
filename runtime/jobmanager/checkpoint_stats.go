package jobmanager

import "context"

// CheckpointStats returns the phases of a job's recent checkpoints. It reads no storage.
func (m Manager) CheckpointStats(_ context.Context, name string) (CheckpointStats, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointStats{}, err
	}
	return h.Metrics.Checkpoints(), nil
}
