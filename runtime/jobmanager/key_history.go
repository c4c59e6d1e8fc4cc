package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/keyhistory"
)

type (
	// KeyHistory has the last invocations of a key.
	KeyHistory = keyhistory.KeyHistory
	// HistoryEntry is an invocation, a gap or a marker in a KeyHistory.
	HistoryEntry = keyhistory.HistoryEntry
)

// KeyHistory reads the history of a key from a checkpoint, which at selects as in StateRead. It does
// not involve the job's tasks.
func (m *Manager) KeyHistory(ctx context.Context, job string, function functions.TypeName, key, at string) (KeyHistory, error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return KeyHistory{}, err
	}
	c, err := m.snapshots.Open(ctx, h, at)
	if err != nil {
		return KeyHistory{}, err
	}
	defer c.Release()
	spec, err := c.Function(function)
	if err != nil {
		return KeyHistory{}, err
	}
	if spec.Type != function && key != "" {
		key = remoteKey(function, key)
	}
	if err := checkKey(key); err != nil {
		return KeyHistory{}, err
	}
	return keyhistory.Read(ctx, h, c, &spec, key)
}
