package jobmanager

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

type (
	// PendingView lists the delayed messages and service calls that one address has made.
	PendingView = statequery.PendingView
	// PendingItem is a delayed message or a service call.
	PendingItem = statequery.PendingItem
	// PendingHold is a token under which a function holds replies.
	PendingHold = statequery.PendingHold
)

// readPending reads from a checkpoint, because a task has no index by address and would be blocked
// while it scans the key group.
func (m *Manager) readPending(ctx context.Context, h *master.Handle, function functions.TypeName, key, at string) (*PendingView, error) {
	c, err := m.snapshots.Open(ctx, h, at)
	if err != nil {
		return nil, err
	}
	defer c.Release()
	return c.Pending(ctx, function, key)
}
