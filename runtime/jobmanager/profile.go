package jobmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/profiler"
)

// GuestProfile is the estimated time that a job's tasks spent in each call stack of their modules.
type GuestProfile = profiler.GuestProfile

// Profile samples the call stacks of a running job's functions for the given time.
func (m *Manager) Profile(ctx context.Context, name string, d time.Duration) (GuestProfile, error) {
	return m.observer.Profile(ctx, name, d)
}
