package resourcemanager

import (
	"errors"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// A ResourceManager whose endpoint has a number is in the process of the JobManager with that leadership, and ends with it. One without a number is in a
// process of its own, and serves one JobManager after the other. What jobs have it is told by who leads, anew for each connection, so that it keeps nothing itself.

// heed takes notice of a JobManager, and tells whether a message is to be listened to: not that of one who was replaced.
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

// Ready says whether there is a JobManager to give slots to, which there always is in its own process.
func (m *Manager) Ready() error {
	if m.slots.apart && m.leader.Load() == nil {
		return errors.New("not connected to a leading JobManager")
	}
	return nil
}

// follow forgets what jobs have, and who waits: the JobManager tells of all that it knows.
func (s *slots) follow(jobs string) {
	s.jobs, s.waiting, s.began = jobs, nil, time.Time{}
	clear(s.grants)
	clear(s.spares)
	clear(s.standbyJobs)
	clear(s.yieldable)
	for _, m := range s.managers {
		clear(m.tasks)
		m.reserved = functions.Resources{}
		m.way, m.away = nil, true // until it says that it has met that JobManager
	}
}
