package resourcemanager

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// departure is the state of a TaskManager that has received SIGTERM.
//
// It offers no slots, but keeps its tasks until it gets wire.Depart. Meanwhile the fleet counts its
// jobs as demand. After a replacement has registered, they move with a warm-up, as in a rollout.
// All of this follows from heartbeats and grants, so a new leader continues it.
type departure struct {
	departing bool
	asked     bool // its last heartbeat has no response yet
}

// prospect is what a departing TaskManager's jobs can expect. The highest of them applies.
type prospect int

const (
	hasRoom   prospect = iota // on the TaskManagers that have registered
	hasNoRoom                 // and none can be started
	roomIsComing
)

// forDeparting adds the TaskManagers to d and trial that the jobs of departing ones need. It returns
// the prospect of each departing TaskManager. One that the fleet has stopped gets no replacement.
func (f *fleet) forDeparting(s *slots, trial table, d *demand, vacant int) map[string]prospect {
	rows := s.managers.where(func(m *taskManager) bool { return m.departing })
	if len(rows) == 0 {
		return nil
	}
	prospects := map[string]prospect{}
	for name, m := range rows {
		switch {
		case m.closed:
			prospects[name] = hasNoRoom
		case m.running > m.used(): // a new leader has not adopted all its tasks yet
			prospects[name] = roomIsComing
		default:
			prospects[name] = hasRoom
		}
	}
	if f.trouble != "" && f.stepped.Before(f.resume) { // such as a quota that refuses new pods
		vacant = 0
	}
	registered := s.managers.copied()
	for _, uid := range slices.Sorted(maps.Keys(s.grants)) {
		held := s.grants[uid]
		hosts := slices.DeleteFunc(slices.Clone(held.places), func(name string) bool { return rows[name] == nil || rows[name].closed })
		if len(hosts) == 0 {
			continue
		}
		next, outcome := &wire.Request{Tasks: len(held.places), Placement: held.placement, Before: held.places}, hasNoRoom
		for _, t := range []table{trial, registered} {
			t.keep(-1, &held.kept)
			t.leave(held.places, &held.placement)
			t.vacated(held.places)
		}
		if f.fit(trial, next, d, vacant) {
			outcome = roomIsComing
		}
		if places := registered.choose(next.Tasks, &next.Placement, next.Before); places != nil {
			registered.take(places, &next.Placement)
			outcome = hasRoom
		}
		for _, name := range hosts {
			prospects[name] = max(prospects[name], outcome)
		}
	}
	return prospects
}

// answerDepartures responds to the departing TaskManagers that have nothing to wait for.
func (m *Manager) answerDepartures() {
	for name, row := range m.slots.managers {
		if !row.asked {
			continue
		}
		outcome, known := hasNoRoom, true
		if m.fleet != nil {
			outcome, known = m.fleet.prospects[name]
		}
		if known && outcome != roomIsComing {
			row.asked = false
			m.endpoint.Send(name, &wire.Depart{Room: outcome == hasRoom})
		}
	}
}

// noteDisplaced records the jobs of one of the fleet's TaskManagers that departs or is lost, because
// the platform may give its reason only after they have left. The record ends when the name is in
// service again.
func (s *slots) noteDisplaced(name string) {
	evicted := cmp.Or(s.displaced[name], &wire.Evicted{TaskManager: name})
	if m := s.managers[name]; m == nil || !m.hired || evicted.Reason != "" {
		return
	}
	for uid, held := range s.grants {
		if slices.Contains(held.places, name) && !slices.Contains(evicted.Jobs, uid) {
			evicted.Jobs = append(evicted.Jobs, uid)
			s.displaced[name] = evicted
		}
	}
}

// reportEvictions passes on the platform's reason for each eviction, once.
func (m *Manager) reportEvictions() {
	for name, evicted := range m.slots.displaced {
		reason := m.fleet.inventory.instances[name].Eviction
		if reason == "" || evicted.Reason != "" {
			continue
		}
		evicted.Reason = reason
		m.log.Warn("taskmanager was evicted", "taskmanager", name, "reason", reason)
		if m.endpoint.Supports(m.slots.jobs, wire.FeatureDeparture) {
			m.endpoint.Send(m.slots.jobs, evicted)
		}
	}
}
