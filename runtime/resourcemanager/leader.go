package resourcemanager

import (
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// A ResourceManager whose endpoint has a leadership number runs in that JobManager's process and
// ends with it. One without a number runs in its own process and serves successive JobManagers. It
// persists nothing: on each connection, the leader resends the slots that its jobs hold.

// heed tracks the leading JobManager. It returns false for a message from a deposed one.
func (m *Manager) heed(from string, message wire.Message) bool {
	role, number := wire.ParseLeader(from)
	if !m.slots.apart || role != jobManager {
		return true
	}
	_, current := wire.ParseLeader(m.slots.jobs)
	_, gone := message.(*wire.Gone)
	switch {
	case number < current:
		return false
	case gone:
		m.leader.Store(nil)
	case m.leader.Load() == nil || number > current:
		m.log.Info("jobmanager leads", "leadership", number)
		m.slots.follow(from)
		if m.fleet != nil {
			m.fleet.begin()
		}
		m.leader.Store(&from)
	}
	return true
}

// Ready returns an error if no JobManager is connected. One in the same process always is.
func (m *Manager) Ready() error {
	if m.slots.apart && m.leader.Load() == nil {
		return errors.New("not connected to a leading JobManager")
	}
	return nil
}

// follow clears all grants and requests, because the new leader resends them.
func (s *slots) follow(jobs string) {
	s.jobs, s.waiting, s.began = jobs, nil, time.Time{}
	clear(s.grants)
	clear(s.spares)
	clear(s.standbyJobs)
	clear(s.yieldable)
	for _, m := range s.managers {
		clear(m.tasks)
		m.reserved = functions.Resources{}
		m.way, m.away = nil, true // until it reports that it follows this leader
	}
}
