package taskmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// leaveLimit bounds how long a process that is told to end waits until its tasks run elsewhere: less than the 30 s after which
// orchestrators kill.
const leaveLimit = 25 * time.Second

// Drain has the JobManager move the tasks that run here to other TaskManagers, behind a final epoch each, and waits until none is
// left, or for leaveLimit. Run goes on meanwhile. It is called once.
func (m *Manager) Drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveLimit)
	defer cancel()
	m.leave <- struct{}{}
	select {
	case <-m.left:
	case <-ctx.Done():
		m.log.Warn("timed out moving tasks to other TaskManagers; the remaining tasks will resume from their last checkpoint without data loss", "limit", leaveLimit)
	}
	return nil
}

// sayLeave tells the JobManager that this process is about to end: with each heartbeat, since jobs that are about to change do not
// move at once.
func (m *Manager) sayLeave() {
	if m.leaving {
		m.toJobManager(&wire.Leave{})
		m.sayLeft()
	}
}

// freedTimes is how often the JobManager has to say that no task will come, a heartbeat apart: slots that the ResourceManager gave out
// before it knew may be on their way.
const freedTimes = 2

// sayLeft ends Drain when no task is left, and none will come.
func (m *Manager) sayLeft() {
	if len(m.deployments) > 0 {
		m.freed = 0
	}
	if _, connected := m.Leader(); !m.leaving || len(m.deployments) > 0 || connected && m.freed < freedTimes {
		return
	}
	select {
	case <-m.left:
	default:
		close(m.left)
	}
}
